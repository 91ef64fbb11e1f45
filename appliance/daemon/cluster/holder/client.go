package holder

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"bumpless/ha/agent"
)

const (
	// startTimeout is how long a newly started holder process may take to listen on its socket. 10 ms were measured
	// on an idle machine, and more than 2 s on an overloaded one.
	startTimeout = 10 * time.Second
	pollInterval = 5 * time.Millisecond
)

// Client is the daemon's connection to the holder, the process that keeps the watchdog device open and pets it. Its
// methods must not be called concurrently.
type Client struct {
	options Options
	holder  *connection  // nil while not connected
	device  *os.File     // a duplicate of the holder process's file descriptor for the watchdog, or nil
	permit  agent.Permit // the holder's last permit
	notes   []string
}

// NewClient returns a client that is not connected yet.
func NewClient(o Options) *Client { return &Client{options: o} }

// Renew sends p, a permission to pet the watchdog, to the watchdog holder process, which it starts or replaces if
// necessary. It returns the holder's status. A non-empty hang simulates a hung host for good, and gives the reason.
//
// After the first call, the holder kills this process unless Renew is called at least once per p.Timeout.
func (c *Client) Renew(p agent.Permit, hang string) (s Status, err error) {
	r := request{Device: c.options.Watchdog.Path, Permit: p, Hang: hang}
	if r.Program, err = c.options.program(); err != nil {
		return s, err
	}
	for range 3 { // retry, because a watchdog holder process that was just killed may still accept a connection
		if err = c.connect(); err != nil {
			break
		}
		r.Inherited = c.permit
		s, err = c.exchange(r)
		switch {
		case err == nil && s.Device != r.Device:
			return Status{}, fmt.Errorf("watchdog %s: %s has been in use since boot; "+
				"drain and reboot this host to change the device", r.Device, s.Device)
		case err == nil && s.Program == r.Program:
			s.Notes, c.notes = append(c.notes, s.Notes...), nil
			return s, nil
		case err == nil:
			err = errors.New("it is another version of this program")
			_ = c.holder.process.Kill() // the next connection attempt shows whether the process has exited
		case c.device != nil:
			// The separate process that pets the watchdog has failed to reply. Killing it is safe because this daemon
			// also has the watchdog device open. Otherwise the kill would close the device, which counts as a pet and
			// delays a reset.
			_ = c.holder.process.Kill()
		}
		c.notes = append(c.notes[:min(len(c.notes), maxNotes)], "is being replaced: "+err.Error())
		c.holder.Close()
		c.holder = nil
	}
	return Status{}, fmt.Errorf("watchdog %s: its holder process: %w", r.Device, err)
}

// exchange sends a request to the watchdog holder process, and waits up to half of the watchdog's timeout for the
// reply. The wait is split in two, so that a single stall of this daemon is not mistaken for a stall of the other
// process.
func (c *Client) exchange(r request) (s Status, err error) {
	part := r.Permit.Timeout / 4
	if c.permit.Timeout > 0 { // a raised timeout does not reach the device if the holder has stalled
		part = min(part, c.permit.Timeout/4)
	}
	if err := c.holder.SetWriteDeadline(time.Now().Add(4 * part)); err != nil {
		return s, err
	}
	if err := send(c.holder.UnixConn, r, c.device); err != nil {
		return s, err
	}
	for range 2 {
		if err := c.holder.SetReadDeadline(time.Now().Add(part)); err != nil {
			return s, err
		}
		var device *os.File
		if device, err = receive(c.holder.UnixConn, &s); errors.Is(err, os.ErrDeadlineExceeded) {
			continue
		}
		if err == nil || device != nil { // keep the watchdog device open only while the holder process does
			closeFile(c.device)
			c.device = device
		}
		if err == nil && s.Permit.Timeout > 0 {
			c.permit = s.Permit
		}
		break
	}
	return s, err
}

// connect connects to the watchdog holder process. If none is running, it starts one and waits for its socket.
func (c *Client) connect() error {
	socket, started := c.options.socket(), false
	for end := time.Now().Add(startTimeout); c.holder == nil; time.Sleep(pollInterval) {
		conn, err := net.DialUnix(socket.Net, nil, socket)
		switch {
		case err == nil:
			process, err := peer(conn)
			if err != nil {
				return errors.Join(err, conn.Close())
			}
			c.holder = &connection{conn, process}
			return nil
		case !errors.Is(err, syscall.ENOENT) && !errors.Is(err, syscall.ECONNREFUSED):
			return err
		case !started:
			if err := c.start(); err != nil {
				return fmt.Errorf("start it: %w", err)
			}
			started = true
		case time.Now().After(end):
			return fmt.Errorf("it is not listening %v after its start: %w", startTimeout, err)
		}
	}
	return nil
}

// start starts the holder process in its own process group, so that signals for the daemon do not reach it. It stays in
// the daemon's session, because a new session would lose the daemon's CPU priority (autogroups, sched(7)). It runs the
// daemon's own program, even if an update has replaced the file. Its log file is next to its socket.
func (c *Client) start() error {
	log, err := os.OpenFile(c.options.socket().Name+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command("/proc/self/exe", c.options.args()...)
	cmd.Args[0], cmd.Stderr, cmd.SysProcAttr = os.Args[0], log, &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }() // only reaps the process; its state is read through the socket
	return nil
}
