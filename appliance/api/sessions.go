package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
)

// Endpoints for the open sessions of users. A session is a login to the web page, or a Watch or a Stream, such
// as a guest's console.
var (
	ListSessions = endpoint[Nothing, SessionList](Route{
		Name: "session/list", Effect: EffectAdminister,
		Summary: "list the users' web sessions, consoles, screens and watches on every host",
	})
	EndSessions = endpoint[EndSessionsRequest, SessionList](Route{
		Name: "session/end", Effect: EffectAdminister,
		Summary: "end one session, or all sessions of a user",
	})
	PeerSessions = endpoint[EndSessionsRequest, []OpenSession](Route{
		Name: "peer/sessions", Effect: EffectInternal, Hosts: servers,
		Summary: "list or end the sessions on this host",
	})
)

// EndSessionsRequest selects the sessions to end. If ID and User are both set, a session must match both.
type EndSessionsRequest struct {
	ID     string `json:"id,omitempty"`
	User   string `json:"user,omitempty"`
	Reason string `json:"reason,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// SessionList holds the sessions that were listed or ended. Unreachable lists the hosts that did not respond.
type SessionList struct {
	Sessions    []OpenSession `json:"sessions"`
	Unreachable []string      `json:"unreachable,omitempty"`
}

// OpenSession describes a session of a user.
type OpenSession struct {
	ID       string `json:"id"`
	Host     string `json:"host"` // the host to which the user is connected
	User     Caller `json:"user"`
	Origin   string `json:"origin,omitempty"`
	Endpoint string `json:"endpoint"`
	Guest    string `json:"guest,omitempty"`
	SinceMs  int64  `json:"since_ms"` // since 1970
	IdleS    int    `json:"idle_s"`
}

// SessionEnded is the code of the refusal with which the daemon ends a session.
const SessionEnded = "session-ended"

var errAccountChanged = Refusef(SessionEnded, "the session has ended, because your account was changed")

// sessionCheckInterval is the interval at which an open session is compared with the configuration.
const sessionCheckInterval = time.Second

// sessionTable holds the open sessions of a Mux.
type sessionTable struct {
	mu   sync.Mutex
	open []*tracked
}

// tracked is an entry of a sessionTable.
type tracked struct {
	OpenSession
	route *Route
	// operation is true for a Watch that reports on work, such as a restore. It ends with that work, however long the
	// work is silent.
	operation bool
	end       context.CancelCauseFunc

	// These fields are guarded by sessionTable.mu.
	active time.Time
	web    *webSession // nil unless this is a session of the web page
}

// Sessions returns the open sessions on this host that r selects, without their Host. Unless r.DryRun is set, it ends
// them. An empty ID or User selects every session.
func (m *Mux) Sessions(r EndSessionsRequest) (list []OpenSession) {
	m.sessions.mu.Lock()
	defer m.sessions.mu.Unlock()
	for _, t := range m.sessions.open {
		if cmp.Or(r.ID, t.ID) != t.ID || cmp.Or(r.User, t.User.Name) != t.User.Name {
			continue
		}
		s := t.OpenSession
		s.IdleS = int(time.Since(t.active).Seconds())
		list = append(list, s)
		if !r.DryRun {
			t.end(Refusef(SessionEnded, "an administrator has ended this session"))
		}
	}
	return list
}

// track enters a user's session into the table. The returned context ends with a *Refusal as its cause when the Mux
// ends the session. The caller must call release when the session is over.
func (s *Session) track(
	ctx context.Context, by Caller, r *Route, kind Kind, request []byte,
) (_ context.Context, t *tracked, release func()) {
	ctx, end := context.WithCancelCause(ctx)
	table := &s.mux.sessions
	t = &tracked{
		OpenSession: OpenSession{
			ID: strings.ToLower(rand.Text()[:8]), User: by, Origin: s.origin, Endpoint: r.Name, Guest: guestOf(request),
			SinceMs: time.Now().UnixMilli(),
		},
		route:     r,
		operation: kind == KindWatch && r.Effect != EffectRead && r.Effect != EffectAccess,
		end:       end,
		active:    time.Now(),
	}
	table.mu.Lock()
	defer table.mu.Unlock()
	table.open = append(table.open, t)
	go s.supervise(ctx, t, request)
	return ctx, t, func() {
		end(nil)
		table.mu.Lock()
		defer table.mu.Unlock()
		table.open = slices.DeleteFunc(table.open, func(other *tracked) bool { return other == t })
	}
}

// supervise ends a session when it has been idle for too long, or when its user's role no longer allows it.
func (s *Session) supervise(ctx context.Context, t *tracked, request []byte) {
	tick := time.NewTicker(sessionCheckInterval)
	defer tick.Stop()
	for !t.operation {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		limit := time.Duration(s.mux.config.Current().Access.IdleTimeoutS) * time.Second
		if _, err := s.authorise(t.route, request); err != nil || !s.mux.sessions.stillValid(t) {
			t.end(errAccountChanged)
		} else if limit > 0 && s.mux.sessions.idle(t) >= limit {
			t.end(Refusef(SessionEnded,
				"the session has ended, because it was idle for %v (access.idle_timeout_s)", limit))
		}
	}
}

// idle returns for how long a session has not been used. A session without access to a guest is in use while its user
// has an operation in progress: a restore reads from a lent directory only now and then.
func (table *sessionTable) idle(t *tracked) time.Duration {
	table.mu.Lock()
	defer table.mu.Unlock()
	if t.route.Effect != EffectAccess &&
		slices.ContainsFunc(table.open, func(o *tracked) bool { return o.operation && o.User == t.User }) {
		t.active = time.Now()
	}
	if t.web != nil { // typing at a console on the web page loads no page
		if last := table.lastAccess(t.User); last.After(t.active) {
			t.active = last
		}
	}
	return time.Since(t.active)
}

// noteInput records that the user has sent data in a session.
func (table *sessionTable) noteInput(t *tracked) {
	table.mu.Lock()
	defer table.mu.Unlock()
	t.active = time.Now()
}

// noteOutput records that a session has sent data to its user. A guest's output does not count, because it continues
// when the user has left.
func (table *sessionTable) noteOutput(t *tracked) {
	if t.route.Effect != EffectAccess {
		table.noteInput(t)
	}
}

// noteKeys records that a user has typed at a guest's console. The keys arrive as separate requests.
func (table *sessionTable) noteKeys(by Caller, guest string) {
	table.mu.Lock()
	defer table.mu.Unlock()
	for _, t := range table.open {
		if t.route == WatchConsole.Route && t.User == by && t.Guest == guest {
			t.active = time.Now()
		}
	}
}

func guestOf(request []byte) string {
	var r GuestNameRequest
	_ = json.Unmarshal(request, &r) // the handler reports a malformed request
	return fmt.Sprintf("%.80s", r.Guest)
}

// endedBy returns the refusal with which the Mux has ended the session of ctx, or nil.
func endedBy(ctx context.Context) error {
	if refusal, ok := context.Cause(ctx).(*Refusal); ok {
		return refusal
	}
	return nil
}

// trackWatch runs a Watch, and tracks it if the caller is a user.
func (s *Session) trackWatch(
	ctx context.Context, by Caller, h handler, request []byte, onLine func([]byte) error,
) error {
	if !by.IsUser() {
		return h.watch(ctx, by, request, onLine)
	}
	ctx, t, release := s.track(ctx, by, h.route, KindWatch, request)
	defer release()
	err := h.watch(ctx, by, request, func(line []byte) error {
		s.mux.sessions.noteOutput(t)
		return onLine(line)
	})
	return cmp.Or(endedBy(ctx), err)
}

// trackStream returns a function that calls serve, and tracks the stream if the caller is a user.
func (s *Session) trackStream(
	by Caller, r *Route, request []byte, serve func(io.ReadWriteCloser),
) func(io.ReadWriteCloser) {
	if !by.IsUser() {
		return serve
	}
	return func(conn io.ReadWriteCloser) {
		ctx, t, release := s.track(context.Background(), by, r, KindStream, request)
		defer release()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		serve(trackedStream{conn, &s.mux.sessions, t})
		if err := endedBy(ctx); err != nil {
			s.Reject(ctx, r, err)
		}
	}
}

// trackedStream records the use of a stream.
type trackedStream struct {
	io.ReadWriteCloser
	table *sessionTable
	t     *tracked
}

func (s trackedStream) Read(b []byte) (int, error) {
	n, err := s.ReadWriteCloser.Read(b)
	if n > 0 && (s.t.route != OpenScreen.Route || !onlyUpdateRequests(b[:n])) {
		s.table.noteInput(s.t)
	}
	return n, err
}

func (s trackedStream) Write(b []byte) (int, error) {
	s.table.noteOutput(s.t)
	return s.ReadWriteCloser.Write(b)
}

// onlyUpdateRequests reports whether b consists of FramebufferUpdateRequest messages (RFC 6143, 7.5.3). A VNC viewer
// sends them without a user, whenever the screen changes.
func onlyUpdateRequests(b []byte) bool {
	const messageType, size = 3, 10
	for len(b) >= size && b[0] == messageType {
		b = b[size:]
	}
	return len(b) == 0
}
