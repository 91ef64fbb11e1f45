package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"bumpless/migrate/libxc"
	"bumpless/migrate/libxc/libxctest"
)

// Handshake messages between the sending and the receiving xl (tools/xl/xl.h).
const (
	banner    = "xl migration receiver ready, send binary domain data.\n"
	readyText = "domain received, ready to unpause\x00"
	goText    = "domain is yours, you are cleared to unpause\x00"
	report    = "my copy unpause results are as follows\x00"
)

func expect(from io.Reader, want string) error {
	b := make([]byte, len(want))
	if _, err := io.ReadFull(from, b); err != nil {
		return err
	}
	if string(b) != want {
		return fmt.Errorf("received %q, want %q", b, want)
	}
	return nil
}

// migrate sends a domain to the standard input of a shell command, as `xl migrate` does.
func (h host) migrate(name, command string) error {
	reach(starting)
	c := exec.Command("sh", "-c", command)
	c.Stderr = os.Stderr
	to, err := c.StdinPipe()
	if err != nil {
		return err
	}
	from, err := c.StdoutPipe()
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		return err
	}
	if err := expect(from, banner); err != nil {
		return err
	}
	err = h.send(name, to)
	if err == nil {
		err = expect(from, readyText)
	}
	if err != nil {
		to.Close()
		_ = c.Wait() // the exit status does not matter
		return errors.Join(fmt.Errorf("migration failed, resuming at sender: %w", err), h.set(name, running))
	}
	reach(yielding)
	if _, err := os.Stat(filepath.Join(string(h), "slow")); err == nil {
		time.Sleep(3 * time.Second)
	}
	away := name + "--migratedaway"
	if err := h.rename(name, away); err != nil {
		return err
	}
	if _, err := io.WriteString(to, goText); err != nil {
		return err
	}
	if err := expect(from, report); err != nil {
		return fmt.Errorf("domain state is now undefined: %w", err)
	}
	status := make([]byte, 1)
	if _, err := io.ReadFull(from, status); err != nil {
		return err
	}
	if status[0] == 0 {
		reach(releasing)
		return h.destroy(away)
	}
	err = errors.Join(expect(from, goText), h.rename(away, name))
	return errors.Join(errors.New("migration failed due to problems at target"), err, h.set(name, running))
}

// frames is the number of memory pages of a domain. The first page holds its boot time.
const frames = 300

// send writes the domain's migration stream: five live passes, then a final pass with the domain suspended.
func (h host) send(name string, to io.Writer) error {
	boot, err := os.ReadFile(filepath.Join(string(h), name+".boot"))
	if err != nil {
		return err
	}
	config := strings.TrimSuffix(libxctest.Config(name, frames*4), "}") + `, "nics": [{"ifname": "vif"}]}`
	if _, err := to.Write(libxctest.Head(config)); err != nil {
		return err
	}
	for pass := range 6 {
		if pass == 5 {
			if err := h.set(name, suspended); err != nil {
				return err
			}
		}
		var list []uint64
		var contents [][]byte
		for f := uint64(0); f < frames; f += uint64(min(1+4*pass, 5)) {
			page := make([]byte, libxc.PageSize)
			copy(page, fmt.Sprintf("%s\npass %d frame %d", boot, pass, f))
			list, contents = append(list, f), append(contents, page)
		}
		record := libxctest.Pages(list, contents...)
		if _, err := to.Write(record[:len(record)/2]); err != nil {
			return err
		}
		reach(passSteps[pass])
		if _, err := to.Write(record[len(record)/2:]); err != nil {
			return err
		}
	}
	reach(deviceState)
	_, err = to.Write(libxctest.Tail())
	return err
}

// receive reads a domain from standard input, as `xl migrate-receive` does.
func (h host) receive() error {
	if _, err := os.Stdout.WriteString(banner); err != nil {
		return err
	}
	r := libxc.NewReader(os.Stdin)
	head, err := r.Head()
	if err != nil {
		return err
	}
	var config struct {
		Info struct{ Name string } `json:"c_info"`
	}
	if err := json.Unmarshal([]byte(strings.TrimRight(string(head.Config), "\x00")), &config); err != nil {
		return err
	}
	name := config.Info.Name
	arriving := name + "--incoming"
	if err := h.make(arriving, paused, ""); err != nil {
		return err
	}
	boot, err := load(r)
	reach(loading)
	if err == nil {
		_, err = os.Stdout.WriteString(readyText)
	}
	if err == nil {
		err = expect(os.Stdin, goText)
	}
	if err != nil {
		if _, writeErr := os.Stdout.WriteString(report + "\x03"); writeErr != nil {
			return writeErr // like the real xl, leave the incoming domain behind
		}
		return errors.Join(fmt.Errorf("failure, destroying our copy: %w", err), h.destroy(arriving))
	}
	reach(resuming)
	if err := errors.Join(h.write(arriving+".boot", boot), h.rename(arriving, name), h.set(name, running)); err != nil {
		return err
	}
	reach(reporting)
	// longer than a move's safety margin, like the delay measured on an emulated Xen host
	time.Sleep(300 * time.Millisecond)
	_, err = os.Stdout.WriteString(report + "\x00")
	return err
}

// load reads the domain's memory from the stream and returns the boot time stored in it.
func load(r *libxc.Reader) (boot string, err error) {
	for {
		batch, err := r.Batch()
		if err != nil || batch == nil {
			if err == nil {
				_, err = r.Tail()
			}
			return boot, err
		}
		for _, p := range batch {
			page := make([]byte, libxc.PageSize)
			if err := r.Contents(page); err != nil {
				return "", err
			}
			firstLine, pass, _ := strings.Cut(string(page), "\n")
			if p.Frame == 0 {
				boot = firstLine
			}
			if strings.HasPrefix(pass, "pass 5") {
				reach(receiving)
			}
		}
	}
}
