package holder

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/watchdog/device"
)

const (
	// lockWait is how long a new watchdog holder process waits for the previous one, which has been killed, to exit and
	// release the lock file.
	lockWait = time.Second
	// retryTimeoutAfter is how long to wait before trying again to set a timeout that the watchdog device has rejected.
	retryTimeoutAfter = 10 * time.Second
	// retryArmAfter is how long to wait before trying again to arm the watchdog device after a failure.
	retryArmAfter = 500 * time.Millisecond
	// killTimeout is the time limit of one attempt to kill a guest instance.
	killTimeout = 10 * time.Second
	// exitTimeout is how long the kernel may take to free the memory of a killed instance. It needs about 0.25 s for each
	// GiB. A process that takes longer is stuck, and may keep the guest's disks locked until the host is reset.
	exitTimeout = 2 * time.Minute
	// maxNotes and maxNote limit the number and the length of the log lines in Status.Notes, so that a reply to the
	// daemon fits into one packet.
	maxNotes, maxNote = 8, 300
)

// holder is the state of the process that holds the watchdog. One goroutine owns it. Listing and killing guest
// instances may block, so they run on other goroutines.
type holder struct {
	options Options
	program string
	device  device.Device
	guests  vm.Destroyer

	state  agent.Holder
	status Status
	daemon *connection // sender of the last valid request; nil after it has exited
	hang   string      // see request.Hang
	// stopping is true after this process has received SIGTERM, until a new daemon connects to it.
	stopping bool
	// asked is the timeout that was last requested from the watchdog device, and askedAt is the time of that request.
	asked, askedAt time.Duration

	packets  chan packet
	scans    chan scan
	scanning bool
	exiting  exitingSince // only the scan in progress uses it
	killing  sync.Map     // the instances that a goroutine is killing, by directory
	notes    chan string
	lastNote string
}

// connection is a connected daemon.
type connection struct {
	*net.UnixConn
	process *os.Process
}

// packet is a request from a daemon, or the notice that a daemon's connection has closed.
type packet struct {
	from    *connection
	closed  bool
	request request
	device  *os.File
}

type scan struct {
	agent.Scan
	found []vm.Instance
	err   error
}

// Run is the main function of the separate process that keeps the watchdog device open and pets it. Run returns nil if
// such a process is already running, or after it has released the watchdog for a shutdown.
func Run(o Options, guests vm.Destroyer) error {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGINT, syscall.SIGHUP)
	// Exempt this process from the OOM killer, which needs privileges, and set its process name. Errors are ignored
	// because the process works without either.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("-1000"), 0)
	_ = os.WriteFile("/proc/self/comm", []byte(Command), 0)
	var d device.Device = device.NewLinux(o.Watchdog.Path)
	if o.Watchdog.Kind == config.WatchdogPowerStrip {
		d = device.NewPowerStrip(o.Watchdog.Path)
	}
	if err := run(o, d, guests, signals); err != nil {
		return fmt.Errorf("hold the watchdog: %w", err)
	}
	return nil
}

func run(o Options, d device.Device, guests vm.Destroyer, stop <-chan os.Signal) (err error) {
	h := &holder{
		options: o,
		device:  d,
		guests:  guests,
		packets: make(chan packet),
		scans:   make(chan scan, 1),
		notes:   make(chan string),
	}
	if h.program, err = o.program(); err != nil {
		return err
	}
	socket := o.socket()
	lock, err := os.OpenFile(socket.Name+".lock", os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close()
	for end := time.Now().Add(lockWait); ; time.Sleep(pollInterval) {
		if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err == nil {
			break
		} else if !errors.Is(err, unix.EWOULDBLOCK) {
			return fmt.Errorf("lock %s: %w", lock.Name(), err)
		} else if time.Now().After(end) {
			return nil
		}
	}
	// This process has the lock file, so any existing socket was left by an earlier process that has died.
	if err := os.Remove(socket.Name); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	l, err := net.ListenUnix(socket.Net, socket)
	if err != nil {
		return err
	}
	defer l.Close()
	go h.accept(l)
	h.loop(stop)
	return nil
}

// accept accepts connections until the socket is closed. It continues after any other error.
func (h *holder) accept(l *net.UnixListener) {
	for {
		c, err := l.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(retryArmAfter)
			continue
		}
		go h.read(c)
	}
}

// read forwards the packets that arrive on one daemon's connection to the main loop.
func (h *holder) read(c *net.UnixConn) {
	defer c.Close()
	process, err := peer(c)
	if err != nil {
		return
	}
	for from := (&connection{c, process}); err == nil; {
		p := packet{from: from}
		p.device, err = receive(c, &p.request)
		p.closed = err != nil
		h.packets <- p
	}
}

// loop handles the daemon's requests and pets the watchdog, until the watchdog has been released for a shutdown.
func (h *holder) loop(stop <-chan os.Signal) {
	timer := time.NewTimer(0)
	for {
		var found []vm.Instance
		var reply *connection
		scanned := false
		select {
		case <-timer.C:
		case <-stop:
			h.stopping = true
		case text := <-h.notes:
			h.note("%s", text)
			continue
		case s := <-h.scans:
			if h.scanning = false; s.err != nil {
				h.note("cannot list the guests: %v", s.err)
				continue
			}
			h.state, found, scanned = h.state.Scanned(s.Scan), s.found, true
		case p := <-h.packets:
			changed := h.receive(p)
			if p.closed {
				continue
			}
			if reply = p.from; !changed {
				h.reply(reply)
				continue
			}
		}
		if h.state.Permit.Timeout == 0 { // no daemon has connected yet
			if h.stopping {
				return
			}
			continue
		}
		v := h.step()
		if reply != nil {
			h.reply(reply)
		}
		if v.Idle && h.stopping {
			err := h.device.Release()
			if err == nil {
				return
			}
			h.stopping = false
			h.note("a shutdown may end in a reset: %v", err)
		}
		if scanned {
			h.kill(v.Kill, found)
		} else if v.Scan && !h.scanning {
			h.scanning = true
			go h.scan()
		}
		timer.Reset(v.Next)
	}
}

// receive applies a packet from the daemon to the state of the watchdog holder process. It reports whether the packet
// has changed the permission to pet the watchdog.
func (h *holder) receive(p packet) (changed bool) {
	r, before := p.request, h.state.Permit
	if p.closed || r.Program != h.program || r.Device != h.options.Watchdog.Path || r.Permit.Timeout <= 0 ||
		r.Permit.PetInterval <= 0 {
		closeFile(p.device)
		if p.from == h.daemon {
			h.daemon, h.state = nil, h.state.Disconnect()
		}
		return false
	}
	if p.device != nil && h.device.File() == nil {
		h.device.Adopt(p.device)
	} else {
		closeFile(p.device)
	}
	if p.from != h.daemon {
		h.daemon, h.stopping = p.from, false
	}
	if before.Timeout == 0 {
		h.state.Permit = r.Inherited
	}
	h.state = h.state.Renew(clock.Now(), r.Permit)
	if h.hang == "" {
		h.hang = r.Hang
	}
	return h.state.Permit != before
}

func (h *holder) reply(to *connection) {
	s := h.status
	s.Program, s.Device, s.Permit, s.Timeout = h.program, h.options.Watchdog.Path, h.state.Permit, h.state.Timeout
	// The write blocks only if the daemon does not read. A daemon that gets no reply replaces this process with a new
	// one.
	if to.SetWriteDeadline(time.Now().Add(50*time.Millisecond)) == nil && send(to.UnixConn, s, h.device.File()) == nil {
		h.status.Notes, h.lastNote = nil, ""
	}
}

// step decides whether to pet the watchdog and whether to kill the daemon, does so, and returns the decision.
func (h *holder) step() agent.Verdict {
	v := h.state.Decide(clock.Now())
	if h.hang != "" {
		h.status.Petting, h.status.Why = false, h.hang
		return agent.Verdict{Next: v.Next}
	}
	if v.Arm && h.needsArming() {
		h.arm()
		v = h.state.Decide(clock.Now())
	}
	if v.Pet && h.state.Timeout > 0 {
		h.status.Err = ""
		if err := h.device.Pet(); err != nil {
			h.status.Err = err.Error()
		}
	}
	h.status.Petting, h.status.Why = v.Pet && h.status.Err == "", v.Why
	if h.status.Petting {
		h.status.Guards = max(h.status.Guards, v.Guards)
	} else if v.Pet {
		h.status.Why = h.status.Err
	}
	if v.KillDaemon != "" {
		err := h.daemon.process.Kill()
		h.note("killed the daemon, process %d, because %s%s", h.daemon.process.Pid, v.KillDaemon, failure(err))
		h.daemon, h.state = nil, h.state.Disconnect()
	}
	return v
}

func (h *holder) needsArming() bool {
	want, since := h.state.Permit.Timeout, clock.Now()-h.askedAt
	return want != h.asked || h.state.Timeout == 0 && since > retryArmAfter ||
		h.state.Timeout != want && since > retryTimeoutAfter
}

// arm opens the watchdog device if necessary, and sets the device's timeout to the value that the daemon has last
// requested.
func (h *holder) arm() {
	h.asked, h.askedAt = h.state.Permit.Timeout, clock.Now()
	timeout, err := h.device.Arm(h.asked, h.state.Timeout == 0 && h.askedAt > h.state.Permit.Until)
	switch {
	case err == nil:
		h.state.Timeout = timeout
	case h.state.Timeout == 0:
		h.status.Err = err.Error()
	default:
		h.state.Timeout = max(h.state.Timeout, h.asked) // the device may have applied the timeout anyway
		h.note("cannot set the watchdog's timeout to %v: %v", h.asked, err)
	}
}

// scan lists the guest instances on this host, on its own goroutine. It must first test the lock that the daemon holds
// while it starts an instance, so that it does not miss an instance that is being started.
func (h *holder) scan() {
	s := scan{Scan: agent.Scan{At: clock.Now()}}
	if s.Starting, s.err = h.guests.Starting(); s.err == nil {
		s.found, s.err = h.guests.Find()
	}
	if s.err == nil {
		s.found, h.exiting = h.exiting.omit(s.found, s.At)
	}
	for _, c := range s.found {
		s.Instances = append(s.Instances, agent.Observed{Guest: c.Guest, Epoch: c.Epoch, RunsIsolated: c.RunsIsolated})
	}
	h.scans <- s
}

// exitingSince holds, by directory, when each exiting instance was first found.
type exitingSince map[string]time.Duration

// omit returns the instances without those that have been exiting for less than exitTimeout, and the next value of e.
// Such an instance has stopped as surely as after a reset, which would also stop the guests that need no lease.
func (e exitingSince) omit(found []vm.Instance, now time.Duration) (left []vm.Instance, next exitingSince) {
	next = exitingSince{}
	for _, c := range found {
		since, known := e[c.Dir]
		if !known {
			since = now
		}
		if c.Exiting {
			next[c.Dir] = since
		}
		if !c.Exiting || now-since > exitTimeout {
			left = append(left, c)
		}
	}
	return left, next
}

// kill begins to kill the listed guest instances in parallel, without waiting. A later scan shows whether they are
// gone.
func (h *holder) kill(list []agent.Observed, found []vm.Instance) {
	for _, c := range found {
		if !slices.ContainsFunc(list, func(o agent.Observed) bool { return o.Guest == c.Guest && o.Epoch == c.Epoch }) {
			continue
		}
		if _, busy := h.killing.LoadOrStore(c.Dir, true); busy {
			continue
		}
		go func() {
			defer h.killing.Delete(c.Dir)
			ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
			defer cancel()
			// Record the kill first, so that the daemon never finds the instance gone without knowing why.
			unrecorded := recordKill(h.options.RunDir, c.Guest, c.Epoch)
			err := h.guests.Destroy(ctx, c)
			if unrecorded != nil {
				h.notes <- "cannot record a kill, so it may be listed as a crash: " + unrecorded.Error()
			}
			h.notes <- fmt.Sprintf("killed guest %s, epoch %d, because the host's lease has ended%s", c.Guest, c.Epoch,
				failure(err))
		}()
	}
}

func failure(err error) string {
	if err == nil {
		return ""
	}
	return "; the kill failed: " + err.Error()
}

// note queues a log line, which the next reply passes to the daemon. At most maxNotes lines are queued. While no daemon
// is connected, the line is also written to the standard error.
func (h *holder) note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	text = text[:min(len(text), maxNote)]
	if text == h.lastNote || len(h.status.Notes) == maxNotes {
		return
	}
	h.lastNote, h.status.Notes = text, append(h.status.Notes, text)
	if h.daemon == nil {
		fmt.Fprintln(os.Stderr, time.Now().Format(time.RFC3339), text)
	}
}
