package compattest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/image/drivers"
)

// GuestCommand is the subcommand that runs this program as the test guest's init process.
const GuestCommand = "qemu-test-guest"

// state holds the results of the test guest's checks.
type state struct {
	sync.Mutex
	health
}

// record stores the result of one of the test guest's self-checks. After a success it calls the callback count. After a
// failure it stores the error, unless an earlier error is stored.
func (s *state) record(count func(*health), wrong error) {
	s.Lock()
	defer s.Unlock()
	if wrong == nil {
		count(&s.health)
	} else if s.Wrong == "" {
		s.Wrong = wrong.Error()
	}
}

// Guest runs as the init process of the test guest. It does not return.
func Guest() {
	fmt.Println("test guest:", serve())
	time.Sleep(time.Second) // let the serial port drain
	_ = unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF)
}

// serve starts the checks and answers the host's status queries. It returns only if the setup fails.
func serve() error {
	for _, m := range [][2]string{{"proc", "/proc"}, {"sysfs", "/sys"}, {"devtmpfs", "/dev"}} {
		if err := unix.Mount(m[0], m[1], m[0], 0, ""); err != nil && err != unix.EBUSY {
			return fmt.Errorf("mount %s: %w", m[1], err)
		}
	}
	if err := drivers.Load(); err != nil {
		return err
	}
	s := &state{health: health{Disks: map[string]uint64{}}}
	if err := checkMemory(s); err != nil {
		return err
	}
	if err := checkDisks(s); err != nil {
		return err
	}
	if err := checkNetwork(s); err != nil {
		return err
	}
	port, err := agentPort()
	if err != nil {
		return err
	}
	for {
		answerAll(port, s)
		time.Sleep(pause) // the host is not connected
	}
}

// wait polls find for up to 20 s, because a driver detects its devices some time after it is loaded.
func wait[T any](what string, find func() (T, bool)) (found T, err error) {
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(pause) {
		if found, ok := find(); ok {
			return found, nil
		}
	}
	return found, fmt.Errorf("timed out waiting for %s", what)
}

// agentPort opens the guest agent's virtio-serial port, over which the host queries the test guest.
func agentPort() (*os.File, error) {
	path, err := wait("the guest agent port", func() (string, bool) {
		names, _ := filepath.Glob("/sys/class/virtio-ports/*/name")
		for _, path := range names {
			if name, _ := os.ReadFile(path); strings.TrimSpace(string(name)) == "org.qemu.guest_agent.0" {
				return "/dev/" + filepath.Base(filepath.Dir(path)), true
			}
		}
		return "", false
	})
	if err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_RDWR, 0)
}

// answerAll answers the host's status queries until the host closes the port.
func answerAll(port *os.File, s *state) {
	lines := bufio.NewScanner(port)
	for lines.Scan() {
		s.Lock()
		b, err := json.Marshal(answer{strings.TrimSpace(lines.Text()), s.health})
		s.Unlock()
		if err == nil {
			_, err = port.Write(append(b, '\n'))
		}
		if err != nil {
			return
		}
	}
}
