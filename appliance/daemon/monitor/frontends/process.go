package frontends

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"
	"unicode"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/frontend"
	"bumpless/appliance/host/child"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/host/lan"
)

// Limits on what one process can ask of the daemon, even if an attacker controls it.
const (
	maxConnections = 128
	// A process may send messageBurst messages at once, and then one per messageInterval. Each request needs one.
	messageInterval, messageBurst = 5 * time.Millisecond, 200
	logInterval, logBurst         = 6 * time.Second, 20
	writeTimeout                  = 10 * time.Second
)

// process is the running child of a front end.
type process struct {
	*child.Process
	server   *rpc.Server
	requests *requestListener
	alive    chan struct{} // has a value after a sign of life
	ended    chan struct{} // closed when the process has ended or has broken the protocol
	err      error         // how the process has broken the protocol; valid once ended is closed
}

// start opens the files of a new process and starts it.
func (r *Runner) start(site config.Site, s *setup) (*process, error) {
	var files []*os.File
	defer func() {
		for _, f := range files {
			f.Close()
		}
	}()
	setup := frontend.Setup{Settings: s.Settings}
	for _, port := range s.Ports {
		f, err := lan.Socket(port.Protocol, s.Address, port.Number)
		if err != nil {
			return nil, err
		}
		files, setup.Sockets = append(files, f), append(setup.Sockets, port.Protocol)
	}
	if r.Open != nil {
		host, _ := site.Host(r.Self) // as in prepare
		more, err := r.Open(site, host)
		if files = append(files, more...); err != nil {
			return nil, err
		}
	}
	// Send no newline after the setup: the process reads the next byte as the answer to its first request.
	greeting, err := json.Marshal(setup)
	if err != nil {
		return nil, err
	}
	c, err := child.Start(child.Options{Name: r.Name, Files: files})
	if err != nil {
		return nil, err
	}
	log := r.Log.With("name", r.Name)
	p := &process{
		Process: c, server: rpc.NewFrontendServer(r.Name, r.Mux, log, r.authenticate), requests: newRequestListener(),
		alive: make(chan struct{}, 1), ended: make(chan struct{}),
	}
	go p.server.Serve(p.requests, nil) // returns only when stop closes the listener
	go func() {
		defer close(p.ended)
		if p.err = p.write(greeting, nil); p.err == nil {
			p.err = r.read(p)
		}
	}()
	return p, nil
}

// stop kills the process, ends its requests, and returns why it has ended.
func (p *process) stop() error {
	var broken error
	select {
	case <-p.ended:
		broken = p.err
	default:
	}
	err := p.Close()
	p.requests.Close()
	p.server.Close()
	<-p.ended
	if broken != nil {
		return fmt.Errorf("%w; %w", err, broken)
	}
	return err
}

func (p *process) write(b, control []byte) error {
	conn := p.Conn.(*net.UnixConn)
	if err := conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	var err error
	if control == nil {
		_, err = conn.Write(b)
	} else {
		_, _, err = conn.WriteMsgUnix(b, control, nil)
	}
	return err
}

func (r *Runner) authenticate(token string, route *api.Route) (api.Caller, error) {
	self := api.Caller{Name: r.Name + "@" + r.Self, Role: api.FrontendRole}
	switch {
	case token == "":
		return self, nil
	case r.Authenticate == nil:
		return self, api.Refusef("permission-denied", "the front end %s has no users", r.Name)
	}
	c, err := r.Authenticate(token, route)
	if c == (api.Caller{}) {
		c = api.Anonymous
	}
	return c, err
}

// read handles the messages of a process until its socket closes.
func (r *Runner) read(p *process) error {
	messages := clock.Pace{Every: messageInterval, Burst: messageBurst}
	logs := clock.Pace{Every: logInterval, Burst: logBurst}
	refusals := clock.Pace{Every: logInterval, Burst: logBurst}
	lines := bufio.NewScanner(p)
	lines.Buffer(nil, frontend.MaxMessage)
	for lines.Scan() {
		messages.Wait()
		var m frontend.Message
		if err := json.Unmarshal(lines.Bytes(), &m); err != nil {
			return fmt.Errorf("invalid message: %w", err)
		}
		switch {
		case m.Connect:
			if err := p.connect(); err != nil {
				return err
			}
		case m.Alive:
			select {
			case p.alive <- struct{}{}:
			default:
			}
		case m.Test != nil:
			r.tested(*m.Test)
		case m.Problem != nil:
			r.setAlarm(func() { r.reported = printable(*m.Problem) })
		case m.Refused != nil:
			if refusals.Take() == 0 {
				r.enterRefusals(*m.Refused)
			}
		case logs.Take() == 0:
			r.Log.Info("front end reports", "name", r.Name, "text", printable(m.Log))
		}
	}
	return lines.Err()
}

// enterRefusals logs a report of the process, and adds it to the audit trail.
func (r *Runner) enterRefusals(m frontend.Refusals) {
	from, _ := netip.ParseAddrPort(m.From)                           // an invalid address is shown as such
	from = netip.AddrPortFrom(from.Addr().WithZone(""), from.Port()) // a zone can hold any text
	count, reason := min(max(m.Count, 1), math.MaxInt32), fmt.Errorf("%.300s", printable(m.Reason))
	r.Log.Warn("front end refuses clients", "name", r.Name, "count", count, "from", from, "error", reason)
	api.EnterRefusedConnections(r.Mux.Trail(), r.Name, count, from, reason)
}

// printable replaces the characters that could control a terminal.
func printable(text string) string {
	return strings.Map(func(c rune) rune {
		if unicode.IsPrint(c) {
			return c
		}
		return ' '
	}, text)
}

// connect answers frontend.Message.Connect. The daemon creates the connection, so that the process cannot hand it a
// stranger's socket.
func (p *process) connect() error {
	if !p.requests.reserve() {
		return p.write([]byte{0}, nil)
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("create a connection: %w", err)
	}
	defer unix.Close(pair[1])
	ours := os.NewFile(uintptr(pair[0]), "front end")
	defer ours.Close()
	conn, err := net.FileConn(ours)
	if err != nil {
		return fmt.Errorf("create a connection: %w", err)
	}
	return errors.Join(p.requests.add(conn), p.write([]byte{1}, unix.UnixRights(pair[1])))
}

// requestListener is a net.Listener for the connections of one process.
type requestListener struct {
	slots    chan struct{}
	accepted chan net.Conn
	closed   chan struct{}
	closing  sync.Once
}

func newRequestListener() *requestListener {
	return &requestListener{
		slots: make(chan struct{}, maxConnections), accepted: make(chan net.Conn), closed: make(chan struct{}),
	}
}

// reserve reports whether the process may have another connection. If so, the caller must call add.
func (l *requestListener) reserve() bool {
	select {
	case l.slots <- struct{}{}:
		return true
	default:
		return false
	}
}

func (l *requestListener) add(c net.Conn) error {
	select {
	case l.accepted <- &countedConn{Conn: c, release: sync.OnceFunc(func() { <-l.slots })}:
		return nil
	case <-l.closed:
		c.Close()
		return net.ErrClosed
	}
}

func (l *requestListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *requestListener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return nil
}

func (l *requestListener) Addr() net.Addr { return &net.UnixAddr{Net: "unix", Name: "front end"} }

type countedConn struct {
	net.Conn
	release func()
}

func (c *countedConn) Close() error {
	c.release()
	return c.Conn.Close()
}
