package device

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// holderVersion is the version of the request and reply formats. The holder keeps running when the daemon is
// updated, so later daemons must still support version 1.
const holderVersion = 1

// Limits on the message size (in bytes) and the duration of an exchange with the holder.
const (
	maxMessage   = 4096
	holderPeerIO = time.Second
)

// request asks the holder for a file descriptor of the watchdog. It is sent as one JSON packet.
type request struct {
	Version   int    `json:"version"`
	Device    string `json:"device"`
	TimeoutMs int64  `json:"timeout_ms"`
	// NotAfterNs is the CLOCK_BOOTTIME at which the right to pet expires. 0 means no limit.
	NotAfterNs int64 `json:"not_after_ns"`
	// Idle is true if no guest runs on this host. The holder may then disarm a device that it rejects.
	Idle bool `json:"idle"`
}

// reply is the holder's response to a request. If Error is empty, the packet carries the file descriptor.
type reply struct {
	Version int    `json:"version"`
	Error   string `json:"error,omitempty"`
	// TimeoutMs is the timeout that the driver runs with. The daemon decides whether that will do.
	TimeoutMs int64 `json:"timeout_ms,omitempty"`
}

// holder keeps the device's one open file description.
type holder struct {
	device  string
	sys     string
	now     func() time.Duration
	driver  func(*os.File) driver
	file    *os.File      // nil until the first request
	timeout time.Duration // the driver's timeout at the last request
}

// Hold is the main function of the holder process. It returns nil at once if another holder serves the socket.
//
// It ignores the signals that stop services, because the device must stay open as long as guests may run on this
// host. The process runs until the host shuts down.
func Hold(socket, device string) error {
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGPIPE)
	// Exempt the process from the OOM killer. This is best effort, because it needs privileges.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("-1000"), 0)
	h := &holder{
		device: device,
		sys:    "/sys",
		now:    sinceBoot,
		driver: func(f *os.File) driver { return linux{int(f.Fd())} },
	}
	return h.listen(socket)
}

// listen serves connections on the socket, one at a time.
func (h *holder) listen(socket string) error {
	lock, err := os.OpenFile(socket+".lock", os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("hold the watchdog: %w", err)
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil // another holder is running
		}
		return fmt.Errorf("hold the watchdog: lock %s: %w", lock.Name(), err)
	}
	// This process has the lock, so an existing socket was left by a dead holder.
	if err := os.Remove(socket); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("hold the watchdog: %w", err)
	}
	l, err := net.ListenUnix("unixpacket", &net.UnixAddr{Name: socket, Net: "unixpacket"})
	if err != nil {
		return fmt.Errorf("hold the watchdog: %w", err)
	}
	defer l.Close()
	for {
		c, err := l.AcceptUnix()
		if err != nil {
			return fmt.Errorf("hold the watchdog: %w", err)
		}
		h.serve(c)
	}
}

func (h *holder) serve(c *net.UnixConn) {
	defer c.Close()
	if sameUser(c) != nil || c.SetDeadline(time.Now().Add(holderPeerIO)) != nil {
		return
	}
	file, err := h.read(c)
	answer, oob := reply{Version: holderVersion}, []byte(nil)
	if err != nil {
		answer.Error = err.Error()
	} else {
		answer.TimeoutMs, oob = h.timeout.Milliseconds(), unix.UnixRights(int(file.Fd()))
	}
	b, err := json.Marshal(answer)
	if err != nil {
		return // cannot happen: a reply has only numbers and a string
	}
	_, _, _ = c.WriteMsgUnix(b, oob, nil) // a daemon that misses the reply sends a new request
}

func (h *holder) read(c *net.UnixConn) (*os.File, error) {
	packet := make([]byte, maxMessage)
	n, err := c.Read(packet)
	if err != nil {
		return nil, err
	}
	var r request
	if err := json.Unmarshal(packet[:n], &r); err != nil {
		return nil, fmt.Errorf("decode a request of %d bytes: %w", n, err)
	}
	return h.acquire(r)
}

// acquire returns the armed device. It opens the device on the first request.
func (h *holder) acquire(r request) (*os.File, error) {
	attributes := attributesOf(h.sys, h.device)
	switch {
	case r.Version != holderVersion:
		return nil, fmt.Errorf("the request has version %d, but the holder supports version %d",
			r.Version, holderVersion)
	case r.Device != h.device:
		return nil, fmt.Errorf("watchdog %s: %s has been in use since boot; "+
			"drain and reboot this host to change the device", r.Device, h.device)
	case r.TimeoutMs < 1 || r.TimeoutMs > time.Hour.Milliseconds():
		return nil, fmt.Errorf("watchdog %s: a timeout of %d ms, want 1 ms to 1 h", r.Device, r.TimeoutMs)
	}
	if h.file == nil {
		if err := attributes.checkUnopened(h.device); err != nil {
			return nil, err
		}
	}
	// Check the deadline last, because the calls below may pet the watchdog.
	if r.NotAfterNs != 0 && h.now() > time.Duration(r.NotAfterNs) {
		return nil, fmt.Errorf("watchdog %s: not opened, because this host's right to run guests has ended", h.device)
	}
	if err := h.open(); err != nil {
		return nil, err
	}
	timeout, err := attributes.ready(h.device, h.driver(h.file), time.Duration(r.TimeoutMs)*time.Millisecond)
	if err != nil {
		if r.Idle {
			err = errors.Join(err, h.giveUp())
		}
		return nil, err
	}
	h.timeout = timeout
	return h.file, nil
}

func (h *holder) open() (err error) {
	if h.file != nil {
		return nil
	}
	h.file, err = os.OpenFile(h.device, os.O_WRONLY, 0)
	if errors.Is(err, unix.EBUSY) {
		return fmt.Errorf("watchdog %s: %w: another program uses it; "+
			"disable the watchdog in that program (systemd: RuntimeWatchdogSec=off)", h.device, err)
	}
	if err != nil {
		return fmt.Errorf("watchdog %s: %w: is its driver loaded?", h.device, err)
	}
	return nil
}

// giveUp disarms an unusable device on a host without guests. Otherwise the host would be reset again and again.
func (h *holder) giveUp() error {
	err := h.driver(h.file).setOptions(unix.WDIOS_DISABLECARD)
	if isUnsupported(err) {
		err = nil // closing the device disarms a driver that has no magic close
	}
	if err != nil {
		err = fmt.Errorf("watchdog %s stays armed, this host will be reset: %w", h.device, err)
	}
	err = errors.Join(err, h.file.Close())
	h.file = nil
	return err
}

// sameUser returns an error if the peer runs as a different user. A process with access to the device controls
// whether this host is reset.
func sameUser(c *net.UnixConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var peer *unix.Ucred
	var perr error
	if err := raw.Control(func(fd uintptr) {
		peer, perr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}); err != nil {
		return err
	}
	if perr != nil {
		return perr
	}
	if int(peer.Uid) != os.Geteuid() {
		return fmt.Errorf("the other end is user %d, not %d", peer.Uid, os.Geteuid())
	}
	return nil
}

// sinceBoot returns CLOCK_BOOTTIME, the clock of request.NotAfterNs.
func sinceBoot() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		panic("clock_gettime(CLOCK_BOOTTIME): " + err.Error()) // exists since Linux 2.6.39
	}
	return time.Duration(ts.Nano())
}
