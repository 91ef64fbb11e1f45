package holder

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/config"
	"bumpless/ha/agent"
)

// Command is the subcommand that runs the process that holds the watchdog. Users do not run it.
const Command = "watchdog-holder"

// Options holds the host's settings that the watchdog holder process needs.
type Options struct {
	RunDir     string
	Hypervisor string
	Watchdog   config.Watchdog
}

func (o Options) args() []string {
	return []string{Command, o.RunDir, o.Hypervisor, o.Watchdog.Kind, o.Watchdog.Path}
}

// ParseArgs parses the command line of the watchdog holder process. It returns false if args is any other command.
func ParseArgs(args []string) (Options, bool) {
	if len(args) != 5 || args[0] != Command {
		return Options{}, false
	}
	return Options{RunDir: args[1], Hypervisor: args[2], Watchdog: config.Watchdog{Kind: args[3], Path: args[4]}}, true
}

func (o Options) socket() *net.UnixAddr {
	return &net.UnixAddr{Name: filepath.Join(o.RunDir, "watchdog.sock"), Net: "unixpacket"}
}

// program returns a string that identifies the running executable and the hypervisor. The daemon replaces a watchdog
// holder process that reports a different string, because that process might not recognize the daemon's guest
// instances.
func (o Options) program() (string, error) {
	var st unix.Stat_t
	if err := unix.Stat("/proc/self/exe", &st); err != nil {
		return "", fmt.Errorf("identify this program: %w", err)
	}
	return fmt.Sprintf("%d:%d %s", st.Dev, st.Ino, o.Hypervisor), nil
}

// maxPacket is the size limit of a request or a reply, in bytes.
const maxPacket = 8192

// request is the message that the daemon sends to the watchdog holder process. That process obeys it only if it runs
// the same Program and uses the same Device.
type request struct {
	Program string       `json:"program"`
	Device  string       `json:"device"`
	Permit  agent.Permit `json:"permit"`
	// Inherited is the last permission to pet the watchdog that the previous watchdog holder process had. A newly
	// started process continues from it.
	Inherited agent.Permit `json:"inherited"`
	// Hang, if not empty, makes the watchdog holder process simulate a hung host: it permanently stops petting the
	// watchdog, and kills neither guests nor the daemon. The value is the reason to report.
	Hang string `json:"hang,omitempty"`
}

// Status is the reply of the watchdog holder process to every request. After an update, the new daemon reads Program,
// Device and Permit from the old version's process, so these fields must keep their meaning.
type Status struct {
	Program string       `json:"program"`
	Device  string       `json:"device"`
	Permit  agent.Permit `json:"permit"`
	// Timeout is the timeout that the watchdog runs with, or 0 if it is not armed.
	Timeout time.Duration `json:"timeout_ns"`
	// Guards is the end of the latest host lease under which the watchdog was petted successfully. See
	// agent.Verdict.Guards.
	Guards time.Duration `json:"guards_ns"`
	// Petting is true if the watchdog is being petted. If it is false, Why gives the reason.
	Petting bool   `json:"petting"`
	Why     string `json:"why,omitempty"`
	// Err is the error from the last operation on the watchdog device, or "" if that operation succeeded.
	Err string `json:"error,omitempty"`
	// Notes holds log lines about what the watchdog holder process has done since its last reply. The daemon logs them.
	Notes []string `json:"notes,omitempty"`
}

// send writes v as one JSON packet, together with the descriptor of device unless that is nil.
func send(c *net.UnixConn, v any, device *os.File) error {
	packet, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if device == nil {
		_, err = c.Write(packet)
		return err
	}
	raw, err := device.SyscallConn() // Fd would make the descriptor blocking
	if err != nil {
		return err
	}
	failed := raw.Control(func(fd uintptr) { _, _, err = c.WriteMsgUnix(packet, unix.UnixRights(int(fd)), nil) })
	return errors.Join(failed, err)
}

// receive reads one JSON packet into v. If the packet carries a file descriptor of the watchdog device, receive returns
// that file, even together with an error.
func receive(c *net.UnixConn, v any) (device *os.File, err error) {
	packet, oob := make([]byte, maxPacket), make([]byte, unix.CmsgSpace(4))
	n, oobn, _, _, err := c.ReadMsgUnix(packet, oob)
	if err != nil {
		return nil, err
	}
	if messages, err := unix.ParseSocketControlMessage(oob[:oobn]); err == nil && len(messages) > 0 {
		fds, _ := unix.ParseUnixRights(&messages[0]) // another kind of message carries no device
		for _, fd := range fds {
			closeFile(device)
			device = os.NewFile(uintptr(fd), "watchdog")
		}
	}
	return device, json.Unmarshal(packet[:n], v)
}

// closeFile closes f, a duplicated descriptor of the watchdog device, unless f is nil.
func closeFile(f *os.File) {
	if f != nil {
		_ = f.Close() // nothing was written to it
	}
}

// peer returns the process at the other end of c. It rejects a process of another user, which could otherwise decide
// whether this host is reset.
func peer(c *net.UnixConn) (*os.Process, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	var cred *syscall.Ucred
	if failed := raw.Control(func(fd uintptr) {
		cred, err = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	}); failed != nil || err != nil {
		return nil, errors.Join(failed, err)
	}
	if int(cred.Uid) != os.Geteuid() {
		return nil, fmt.Errorf("the other end is user %d, not %d", cred.Uid, os.Geteuid())
	}
	if cred.Pid <= 0 {
		return nil, errors.New("the other end is in another PID namespace")
	}
	return os.FindProcess(int(cred.Pid)) // holds a pidfd, so a reused PID is never killed
}
