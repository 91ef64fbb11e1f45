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

// GuestVerb makes the program the test guest's only one.
const GuestVerb = "qemu-test-guest"

// state of the guest, which its checks write.
type state struct {
	sync.Mutex
	health
}

// found counts a check that went well, or keeps what was wrong.
func (s *state) found(count func(*health), wrong error) {
	s.Lock()
	defer s.Unlock()
	if wrong == nil {
		count(&s.health)
	} else if s.Wrong == "" {
		s.Wrong = wrong.Error()
	}
}

// Guest is the test guest's process 1. It does not return.
func Guest() {
	fmt.Println("test guest:", serve())
	time.Sleep(time.Second) // let the serial port drain
	_ = unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF)
}

// serve the host until something fails.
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
		time.Sleep(pause) // nobody is connected
	}
}

// wait until the kernel has found a device, which its driver does after it was loaded.
func wait[T any](what string, find func() (T, bool)) (found T, err error) {
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(pause) {
		if found, ok := find(); ok {
			return found, nil
		}
	}
	return found, fmt.Errorf("there is no %s", what)
}

// agentPort is that of the guest agent: the host may write to it, and reads.
func agentPort() (*os.File, error) {
	path, err := wait("port for the host", func() (string, bool) {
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

// answerAll questions until the host closes its end.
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
