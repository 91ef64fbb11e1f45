package device

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Holder is the daemon's client for the holder, the process that keeps the watchdog device open.
type Holder struct {
	Socket  string        // in the run directory, at most 107 bytes
	Device  string        // path of the watchdog
	Timeout time.Duration // requested timeout; Watchdog.Timeout returns the actual one
	// Start starts the holder process, which must outlive the caller. Start need not wait until it listens.
	Start func() error
}

// Timeouts for requests to the holder. Starting a holder was measured at 10 ms. The daemon waits for an
// unresponsive holder no longer than a pet may be delayed.
const (
	holderStart  = 2 * time.Second
	holderAnswer = 2 * time.Second
	holderPoll   = 5 * time.Millisecond
)

// Open requests the device from the holder process, and starts that process if none is listening. The first Open
// after boot arms the watchdog. Open fails once CLOCK_BOOTTIME has passed notAfter; 0 means no limit. Set idle if no
// guest runs on this host. An unusable device may then be disarmed again.
func (h Holder) Open(notAfter time.Duration, idle bool) (*Watchdog, error) {
	c, err := h.dial()
	if err != nil {
		return nil, fmt.Errorf("watchdog %s: connect to the holder process: %w", h.Device, err)
	}
	defer c.Close()
	if err := sameUser(c); err != nil {
		return nil, fmt.Errorf("watchdog %s: untrusted holder process at %s: %w", h.Device, h.Socket, err)
	}
	return h.ask(c, request{
		Version:    holderVersion,
		Device:     h.Device,
		TimeoutMs:  h.Timeout.Milliseconds(),
		NotAfterNs: int64(notAfter),
		Idle:       idle,
	})
}

// dial connects to the holder, or starts one and waits until it listens.
func (h Holder) dial() (*net.UnixConn, error) {
	started := false
	for end := time.Now().Add(holderStart); ; time.Sleep(holderPoll) {
		c, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Name: h.Socket, Net: "unixpacket"})
		if err == nil {
			return c, nil
		}
		if !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ECONNREFUSED) {
			return nil, err
		}
		if !started {
			if err := h.Start(); err != nil {
				return nil, fmt.Errorf("start the process: %w", err)
			}
			started = true
		}
		if time.Now().After(end) {
			return nil, fmt.Errorf("the process is not listening %v after its start: %w", holderStart, err)
		}
	}
}

func (h Holder) ask(c *net.UnixConn, r request) (*Watchdog, error) {
	fail := func(err error) (*Watchdog, error) {
		return nil, fmt.Errorf("watchdog %s: request the device from the holder process: %w", h.Device, err)
	}
	b, err := json.Marshal(r)
	if err != nil {
		return fail(err)
	}
	if err := c.SetDeadline(time.Now().Add(holderAnswer)); err != nil {
		return fail(err)
	}
	if _, err := c.Write(b); err != nil {
		return fail(err)
	}
	packet, oob := make([]byte, maxMessage), make([]byte, unix.CmsgSpace(4))
	n, oobn, _, _, err := c.ReadMsgUnix(packet, oob)
	if err != nil {
		return fail(err)
	}
	file, err := descriptor(oob[:oobn], h.Device)
	if err != nil {
		return fail(err)
	}
	var a reply
	switch err := json.Unmarshal(packet[:n], &a); {
	case err != nil:
		err = fmt.Errorf("decode the reply: %w", err)
		return fail(errors.Join(err, closeFile(file)))
	case a.Error != "":
		return nil, errors.Join(errors.New(a.Error), closeFile(file))
	case file == nil:
		return fail(errors.New("the reply contains no file descriptor"))
	case a.TimeoutMs < 1:
		return fail(errors.Join(errors.New("the reply contains no timeout"), file.Close()))
	}
	return &Watchdog{file, time.Duration(a.TimeoutMs) * time.Millisecond}, nil
}

// descriptor returns the file that the socket control messages in oob carry, or nil if there are none.
func descriptor(oob []byte, name string) (*os.File, error) {
	if len(oob) == 0 {
		return nil, nil
	}
	messages, err := unix.ParseSocketControlMessage(oob)
	if err != nil {
		return nil, err
	}
	if len(messages) != 1 {
		return nil, fmt.Errorf("%d control messages, want one", len(messages))
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, err
	}
	if len(fds) != 1 { // the buffer holds one descriptor; the kernel drops any others
		return nil, fmt.Errorf("%d descriptors, want one", len(fds))
	}
	return os.NewFile(uintptr(fds[0]), name), nil
}

func closeFile(f *os.File) error {
	if f == nil {
		return nil
	}
	return f.Close()
}
