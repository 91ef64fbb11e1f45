package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/evidence"
	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/host/atomicfile"
	"bumpless/ha/replicated"
)

// Limits of an OperationTable.
const (
	// MaxOperations is the number of operations that a host lists. It forgets the oldest that has ended.
	MaxOperations = 64
	// maxRunning bounds the operations in progress of one user.
	maxRunning = 8
	// maxLines is the number of lines that are kept of an operation, and maxLineText their length in characters.
	maxLines, maxLineText = 400, 2000
	maxOperationsFile     = 2 << 20 // bytes
	operationsVersion     = 1
)

// OperationTable runs the operations that are begun on this host by a Work, and keeps their lines and results.
type OperationTable struct {
	log        *slog.Logger
	host, path string // path is "" if the results are not saved
	saving     sync.Mutex
	running    sync.WaitGroup

	mu      sync.Mutex
	list    []*operation // oldest first
	stopped bool
}

// operation is an entry of an OperationTable, whose mutex guards it.
type operation struct {
	Operation
	table  *OperationTable
	cancel context.CancelCauseFunc
	// tooLate states why the operation can no longer be cancelled, or is "".
	tooLate string
	lines   []numberedLine
	count   int           // of all lines so far
	final   Progress      // watchers get it when the handler has returned
	changed chan struct{} // closed and replaced after each change
}

type numberedLine struct {
	number int // from 1
	Progress
}

type operationKey struct{}

// errDaemonStops is the cause with which the table ends its operations at shutdown.
var errDaemonStops = errors.New("the daemon stops")

// Operations returns the table of the operations that run on this host.
func (m *Mux) Operations() *OperationTable { return &m.operations }

// operationsFile is the content of the file of an OperationTable.
type operationsFile struct {
	Version    int         `json:"version"`
	Operations []Operation `json:"operations"`
}

// Open names this host, and makes the table keep its results in the file at path. Operations that were running when the
// file was last written are now interrupted. Call Open before the first request. After an error, the table starts
// empty.
func (t *OperationTable) Open(host, path string) error {
	t.host, t.path = host, path
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	return t.load(f)
}

func (t *OperationTable) load(r io.Reader) error {
	var saved operationsFile
	if err := json.NewDecoder(io.LimitReader(r, maxOperationsFile)).Decode(&saved); err != nil {
		return fmt.Errorf("%s: %w", t.path, err)
	}
	if saved.Version != operationsVersion || len(saved.Operations) > MaxOperations {
		return fmt.Errorf("%s has version %d and %d operations; want version %d and at most %d", t.path, saved.Version,
			len(saved.Operations), operationsVersion, MaxOperations)
	}
	for _, o := range saved.Operations {
		if o.State == OperationRunning {
			o.State, o.Result = OperationInterrupted, t.interruptedText()
		}
		t.list = append(t.list, &operation{Operation: o, final: Progress{Text: o.Result, Record: o.Record}})
	}
	return nil
}

func (t *OperationTable) interruptedText() string {
	return "the daemon of host " + t.host + " stopped during the operation, which may be partly done: " +
		"check `bumpless status` before you repeat it"
}

// update sets the Operation of o, after it has saved the change. So no client sees a result that a restart takes back.
// A full disk must not prevent an operation, so an error is only logged.
func (t *OperationTable) update(o *operation, next Operation) {
	t.saving.Lock()
	defer t.saving.Unlock()
	if list := t.List(); t.path != "" {
		list[slices.IndexFunc(list, func(listed Operation) bool { return listed.ID == next.ID })] = next
		encoded, _ := json.Marshal(operationsFile{operationsVersion, list}) // plain strings and numbers
		if err := atomicfile.Write(t.path, encoded, 0o600); err != nil {
			t.log.Warn("cannot save the list of operations; a restart loses their results", "error", err)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	o.Operation = next
	o.announce()
}

// Run waits until ctx ends. It then interrupts all operations, and waits for them.
func (t *OperationTable) Run(ctx context.Context) error {
	<-ctx.Done()
	t.mu.Lock()
	t.stopped = true
	for _, o := range t.list {
		if o.State == OperationRunning {
			o.cancel(errDaemonStops)
		}
	}
	t.mu.Unlock()
	t.running.Wait()
	return nil
}

// List returns the operations, the oldest first.
func (t *OperationTable) List() []Operation {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := []Operation{}
	for _, o := range t.list {
		list = append(list, o.Operation)
	}
	return list
}

// find needs t.mu.
func (t *OperationTable) find(id string) (*operation, error) {
	if i := slices.IndexFunc(t.list, func(o *operation) bool { return o.ID == id }); i >= 0 {
		return t.list[i], nil
	}
	return nil, UnknownOperation(id)
}

// UnknownOperation returns the refusal of an OperationRequest that selects nothing.
func UnknownOperation(id string) error {
	return Refusef(replicated.NotFound, "no operation is listed for %.80q: see `bumpless operation list`", id)
}

// workRequest holds the fields of a Work's request that describe its operation.
type workRequest struct {
	subject
	Kind, Target, Image string
}

// begin enters an operation into the table, and calls run for it in a new goroutine. It returns the operation's ID.
func (t *OperationTable) begin(
	r *Route, by Caller, request []byte, run func(ctx context.Context, onLine func([]byte) error) error,
) (string, error) {
	var in workRequest
	_ = json.Unmarshal(request, &in) // the handler reports a malformed request
	begun := Operation{
		Kind:    strings.TrimSpace(fmt.Sprintf("%s %.20s", r.Operation, in.Kind)),
		Subject: fmt.Sprintf("%.80s", cmp.Or(in.Guest, in.Target, in.Image, in.Host)),
		Route:   r.Name, By: by.Name, BeganMs: time.Now().UnixMilli(), State: OperationRunning,
	}
	o := &operation{table: t, changed: make(chan struct{})}
	ctx, cancel := context.WithCancelCause(context.WithValue(WithRoute(context.Background(), r), operationKey{}, o))
	o.cancel = cancel
	if err := t.add(o, &begun); err != nil {
		return "", err
	}
	t.update(o, begun)
	go func() {
		defer t.running.Done()
		defer cancel(nil)
		var err error
		defer func() {
			if cause := recover(); cause != nil { // as package http does for other handlers
				t.log.Error("an operation has panicked", "operation", begun.ID, "panic", cause, "stack", string(debug.Stack()))
				err = errors.New("the operation has ended with an internal error: see the daemon's log")
			}
			t.update(o, o.result(context.Cause(ctx), err))
		}()
		err = run(ctx, o.addLine)
	}()
	return begun.ID, nil
}

// add gives begun an ID, and appends it to the table as the entry o.
func (t *OperationTable) add(o *operation, begun *Operation) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	ended := func(o *operation) bool { return o.State != OperationRunning }
	own := slices.DeleteFunc(slices.Clone(t.list), func(o *operation) bool { return ended(o) || o.By != begun.By })
	switch oldest := slices.IndexFunc(t.list, ended); {
	case t.stopped:
		return Refusef(replicated.Busy, "the daemon of host %s is stopping: try again later", t.host)
	case len(own) >= maxRunning || len(t.list) >= MaxOperations && oldest < 0:
		return Refusef(replicated.Busy, "too many operations are in progress: see `bumpless operation list`")
	case len(t.list) >= MaxOperations:
		t.list = slices.Delete(t.list, oldest, oldest+1)
	}
	for taken := o; taken != nil; taken, _ = t.find(begun.ID) {
		var random [3]byte
		rand.Read(random[:]) // documented never to fail
		begun.ID = fmt.Sprintf("%x@%s", random, t.host)
	}
	o.Operation, t.list = *begun, append(t.list, o)
	t.running.Add(1)
	return nil
}

// announce wakes the watchers. It needs the table's mutex.
func (o *operation) announce() {
	close(o.changed)
	o.changed = make(chan struct{})
}

// addLine keeps a line of the handler. It never waits for a watcher.
func (o *operation) addLine(encoded []byte) error {
	var p Progress
	if err := json.Unmarshal(encoded, &p); err != nil {
		return err
	}
	p.AtMs, p.Text = cmp.Or(p.AtMs, time.Now().UnixMilli()), fmt.Sprintf("%.*s", maxLineText, p.Text)
	o.table.mu.Lock()
	defer o.table.mu.Unlock()
	if p.Final {
		o.final = p
		return nil
	}
	o.lines = slices.DeleteFunc(o.lines, func(l numberedLine) bool { return p.Updates(l.Progress) })
	o.count++
	o.lines = append(o.lines[max(0, len(o.lines)+1-maxLines):], numberedLine{o.count, p})
	o.announce()
	return nil
}

// result returns the operation as it has ended. err is the handler's error, and cause has ended its context or is nil.
func (o *operation) result(cause, err error) Operation {
	o.table.mu.Lock()
	defer o.table.mu.Unlock()
	end := o.Operation
	end.State, end.Result, end.Record = OperationFailed, o.final.Text, o.final.Record
	switch refusal, refused := err.(*Refusal); { // no errors.As: a step that is refused midway fails the operation
	case err == nil && (o.final.Outcome == "" || o.final.Outcome == string(evidence.Passed)):
		end.State = OperationSucceeded
	case cause == errDaemonStops:
		end.State, end.Result = OperationInterrupted, o.table.interruptedText()
	case cause != nil:
		if end.State, end.Result = OperationCancelled, cause.Error(); err != nil && !errors.Is(err, context.Canceled) {
			end.Result += "; " + ErrorText(err)
		}
	case refused:
		end.State, end.Code, end.Result = OperationRefused, refusal.Code, refusal.Text
	case err != nil:
		end.Result = ErrorText(err)
	}
	end.Result = fmt.Sprintf("%.*s", maxLineText, end.Result)
	return end
}

// Watch sends the lines of the operation with the given ID, from the oldest that is kept to the final line. It does not
// check the rights of a caller.
func (t *OperationTable) Watch(ctx context.Context, id string, send func(Progress)) error {
	t.mu.Lock()
	o, err := t.find(id)
	t.mu.Unlock()
	for sent := -1; err == nil; {
		t.mu.Lock()
		current, lines, final, changed := o.Operation, slices.Clone(o.lines), o.final, o.changed
		t.mu.Unlock()
		if sent < 0 {
			sent = 0
			send(Progress{AtMs: current.BeganMs, Operation: &current})
		}
		for _, l := range lines {
			if l.number > sent {
				sent = l.number
				send(l.Progress)
			}
		}
		if current.State != OperationRunning {
			final.Operation, final.Final = &current, true
			send(final)
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return err
}

// cancelWait is how long Cancel waits for the end of an operation.
const cancelWait = 5 * time.Second

// Cancel cancels the operation with the ID r.ID for a user, and reports how it has ended.
func (t *OperationTable) Cancel(ctx context.Context, by Caller, r CancelRequest) (Accepted, error) {
	o, err := t.cancel(by, r)
	what := fmt.Sprintf("operation %s (%s)", o.ID, o.Title())
	if err != nil || r.DryRun {
		return Accepted{Text: "would cancel " + what}, err
	}
	ctx, stop := context.WithTimeout(ctx, cancelWait)
	defer stop()
	if t.Watch(ctx, r.ID, func(p Progress) { o = *cmp.Or(p.Operation, &o) }) != nil {
		return Accepted{Text: fmt.Sprintf("%s is being cancelled: `bumpless operation watch %s` shows its end", what,
			o.ID)}, nil
	}
	if o.State != OperationCancelled {
		return Accepted{}, Refusef(replicated.TooLate, "it was too late to cancel %s: it has ended as %s", what, o.State)
	}
	return Accepted{Text: what + " is cancelled"}, nil
}

func (t *OperationTable) cancel(by Caller, r CancelRequest) (Operation, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	o, err := t.find(r.ID)
	if err != nil {
		return Operation{}, err
	}
	switch err = o.Allow(by); {
	case err != nil:
	case o.State != OperationRunning:
		err = Refusef(replicated.TooLate, "operation %s (%s) has already ended as %s", o.ID, o.Title(), o.State)
	case o.tooLate != "":
		err = Refusef(replicated.TooLate, "it is too late to cancel operation %s (%s): %s", o.ID, o.Title(), o.tooLate)
	case !r.DryRun:
		o.cancel(errors.New(strings.TrimSuffix(by.Name+" cancelled the operation: "+r.Reason, ": ")))
	}
	return o.Operation, err
}

// OperationID returns the ID of the operation whose handler has the context ctx, or "".
func OperationID(ctx context.Context) string {
	o, ok := ctx.Value(operationKey{}).(*operation)
	if !ok {
		return ""
	}
	o.table.mu.Lock()
	defer o.table.mu.Unlock()
	return o.ID
}

// ForbidCancel makes the operation whose handler has the context ctx run to its end. Later cancellations are refused
// with the given reason. It returns an error if the operation has been cancelled already.
func ForbidCancel(ctx context.Context, reason string) error {
	if o, ok := ctx.Value(operationKey{}).(*operation); ok {
		o.table.mu.Lock()
		defer o.table.mu.Unlock()
		o.tooLate = reason
	}
	return ctx.Err()
}

// RunScheduled runs the work as an operation of this host, without a user, and returns it when it has ended.
func (w Work[In]) RunScheduled(ctx context.Context, m *Mux, in In) (o Operation, err error) {
	request, err := w.encode(in)
	if err != nil {
		return o, err
	}
	by := Caller{Name: m.operations.host, Role: replicated.RoleHost}
	id, err := m.operations.begin(w.Route, by, request, func(ctx context.Context, onLine func([]byte) error) error {
		return m.handlers[w.Route].watch(ctx, by, request, onLine)
	})
	if err == nil {
		err = m.operations.Watch(ctx, id, func(p Progress) { o = *cmp.Or(p.Operation, &o) })
	}
	return o, err
}

// beginsOperation reports whether the request is an authorised request of a user that begins an operation.
func (s *Session) beginsOperation(ctx context.Context, r *Route, request []byte) (by Caller, begins bool) {
	var in subject
	if r.Operation == "" || OperationID(ctx) != "" || json.Unmarshal(request, &in) != nil || in.DryRun {
		return by, false
	}
	by, err := s.authorise(r, request)
	valid := s.mux.handlers[r].valid
	return by, err == nil && by.IsUser() && valid != nil && valid(request)
}

// superviseOperation cancels the operation of ctx when its user loses the certificate, the account or the role for it,
// unless that is too late.
func (s *Session) superviseOperation(ctx context.Context, by Caller, r *Route, request []byte) {
	_, hadAccount := s.mux.config.Current().User(by.Name)
	for tick := time.Tick(sessionCheckInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		_, hasAccount := s.mux.config.Current().User(by.Name)
		if _, err := s.authorise(r, request); err != nil || hadAccount && !hasAccount || s.revoked != nil && s.revoked() {
			// The only possible refusal is that it is too late.
			_, _ = s.mux.operations.cancel(Caller{Name: "host " + s.mux.operations.host, Role: by.Role}, CancelRequest{
				ID: OperationID(ctx), Reason: by.Name + " no longer has the certificate, the account or the role for it",
			})
			return
		}
	}
}

// operate begins an operation and watches it. The audit trail gets the result of the operation, not that of the watch.
func (s *Session) operate(ctx context.Context, by Caller, r *Route, request []byte, onLine func([]byte) error) error {
	id, err := s.mux.operations.begin(r, by, request, func(ctx context.Context, onLine func([]byte) error) error {
		return s.gate(ctx, r, KindWatch, request, func(h handler, by Caller) error {
			s.record(ctx, r, request, trail.Started, nil)
			go s.superviseOperation(ctx, by, r, request)
			return h.watch(ctx, by, request, onLine)
		})
	})
	if err != nil {
		s.record(ctx, r, request, trail.Refused, err)
		return err
	}
	watcher := Watch[json.RawMessage, Progress]{r}.bind(
		func(ctx context.Context, _ Caller, _ json.RawMessage, send func(Progress)) error {
			var last Progress
			if err := s.mux.operations.Watch(ctx, id, func(p Progress) { last = p; send(p) }); err != nil {
				return err
			}
			return last.Operation.Err()
		})
	return s.trackWatch(ctx, by, watcher, request, onLine)
}
