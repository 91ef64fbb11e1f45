package migrator

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/migrate/libxc"
	"bumpless/migrate/libxc/libxctest"
)

// fakeXL imitates the observed behaviour of Xen's xl during a move, with a guest of a few pages. Its value is a
// directory that holds the domains' states and memories, shared by the test and all fake xl processes.
type fakeXL string

// useFakeXL puts a fake xl on the PATH, with a guest that runs at the source.
func useFakeXL(t *testing.T) fakeXL {
	t.Helper()
	self, err := os.Executable()
	must(t, err)
	x := fakeXL(t.TempDir())
	must(t, os.WriteFile(filepath.Join(string(x), "xl"),
		[]byte("#!/bin/sh\nexec '"+self+"' fakexl '"+string(x)+"' \"$@\"\n"), 0o755))
	t.Setenv("PATH", string(x)+":"+os.Getenv("PATH"))
	x.set("source", "running")
	return x
}

// set writes a state file. "source" and "destination" hold the domains' states, and NAME.memory holds their memory.
func (x fakeXL) set(name, text string) {
	to := filepath.Join(string(x), name)
	if err := errors.Join(os.WriteFile(to+".new", []byte(text), 0o644), os.Rename(to+".new", to)); err != nil {
		panic(err)
	}
}

func (x fakeXL) get(name string) string {
	b, _ := os.ReadFile(filepath.Join(string(x), name))
	return string(b)
}

const (
	xlBanner = "xl migration receiver ready, send binary domain data.\n"
	xlReady  = "domain received, ready to unpause\x00"
	xlGo     = "domain is yours, you are cleared to unpause\x00"
	xlReport = "my copy unpause results are as follows\x00"
)

func expect(from io.Reader, want string) error {
	b := make([]byte, len(want))
	if _, err := io.ReadFull(from, b); err != nil {
		return err
	}
	if string(b) != want {
		return fmt.Errorf("read %q, want %q", b, want)
	}
	return nil
}

// main runs the fake xl with the given arguments and returns its exit status.
func (x fakeXL) main(args []string) int {
	err := fmt.Errorf("xl %s is not known", args)
	switch args[0] {
	case "list":
		letter := map[string]string{"running": "-b----", "suspended": "---s--", "paused": "--p---"}[x.get("source")]
		if letter == "" {
			return 1
		}
		fmt.Printf("Name ID Mem VCPUs\tState\tTime(s)\n%s 1 4 1\t%s\t1.0\n", args[1], letter)
		return 0
	case "migrate":
		err = x.migrate(args[len(args)-1])
	case "migrate-receive":
		err = x.receive()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "fake xl:", err)
		return 1
	}
	return 0
}

// migrate implements `xl migrate`. It sends the guest through the given shell command.
func (x fakeXL) migrate(command string) error {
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
	if err := expect(from, xlBanner); err != nil {
		return err
	}
	err = x.send(to)
	if err == nil {
		err = expect(from, xlReady)
	}
	if err != nil {
		to.Close()
		_ = c.Wait()
		x.set("source", "running")
		return fmt.Errorf("Migration failed, resuming at sender: %w", err)
	}
	if x.get("slow") != "" {
		time.Sleep(time.Second) // simulates a slow rename of the domain
	}
	if _, err := io.WriteString(to, xlGo); err != nil {
		return err
	}
	status := make([]byte, 1)
	if err := expect(from, xlReport); err != nil {
		return fmt.Errorf("Domain state is now undefined: %w", err)
	}
	if _, err := io.ReadFull(from, status); err != nil {
		return err
	}
	if status[0] == 0 {
		x.set("source", "destroyed")
		return nil
	}
	if err := expect(from, xlGo); err != nil {
		return err
	}
	x.set("source", "running")
	return errors.New("Migration failed due to problems at target.")
}

// guestFrames is the number of page frames in the guest's RAM. The guest has one more page at a high address.
const guestFrames = 300

// send writes the stream as Xen does: five passes over the running guest's memory, and a final pass after it has
// suspended the guest.
func (x fakeXL) send(to io.Writer) error {
	if _, err := to.Write(libxctest.Head(libxctest.Config("g", guestFrames*4))); err != nil {
		return err
	}
	memory := map[uint64]uint32{}
	for pass := range uint32(6) {
		if pass == 5 {
			x.set("source", "suspended")
		}
		var frames []uint64
		var contents [][]byte
		for f := uint64(0); f < guestFrames; f++ {
			if pass > 0 && f%5 != 0 {
				continue
			}
			if memory[f] = pass*1000 + uint32(f); f%3 == 0 && pass == 0 {
				memory[f] = 0
			}
			frames, contents = append(frames, f), append(contents, pageOf(memory[f]))
		}
		if pass == 0 {
			frames, contents = append(frames, 0xf<<60|0x4000, 0xfeffe), append(contents, pageOf(7))
			memory[0xfeffe] = 7
		}
		if _, err := to.Write(libxctest.Pages(frames, contents...)); err != nil {
			return err
		}
	}
	x.keep("source.memory", memory)
	_, err := to.Write(libxctest.Tail())
	return err
}

func (x fakeXL) keep(name string, memory map[uint64]uint32) {
	b, err := json.Marshal(memory)
	if err != nil {
		panic(err)
	}
	x.set(name, string(b))
}

// receive implements `xl migrate-receive`. It reads a guest from standard input.
func (x fakeXL) receive() error {
	if _, err := os.Stdout.WriteString(xlBanner); err != nil {
		return err
	}
	r, memory := libxc.NewReader(os.Stdin), map[uint64]uint32{}
	if _, err := r.Head(); err != nil {
		return err
	}
	x.set("destination", "incoming")
	for batch, err := r.Batch(); ; batch, err = r.Batch() {
		if err != nil {
			x.set("destination", "destroyed")
			return err
		}
		if batch == nil {
			break
		}
		for _, p := range batch {
			page := make([]byte, libxc.PageSize)
			if err := r.Contents(page); err != nil {
				x.set("destination", "destroyed")
				return err
			}
			memory[p.Frame] = binary.BigEndian.Uint32(page)
		}
	}
	tail, err := r.Tail()
	if err != nil || !bytes.Equal(tail, libxctest.Tail()) {
		return fmt.Errorf("the device state has %d bytes: %w", len(tail), err)
	}
	x.keep("destination.memory", memory)
	if _, err := os.Stdout.WriteString(xlReady); err != nil {
		return err
	}
	if err := expect(os.Stdin, xlGo); err != nil {
		x.set("destination", "destroyed")
		return err
	}
	x.set("destination", "running")
	_, err = os.Stdout.WriteString(xlReport + "\x00")
	return err
}

// runs waits until the guest runs at the expected place: "source", "destination" or "nowhere".
func (x fakeXL) runs(t *testing.T, where string) {
	t.Helper()
	want := map[string][2]bool{"source": {true, false}, "destination": {false, true}, "nowhere": {false, false}}[where]
	have := [2]bool{}
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if have = [2]bool{x.get("source") == "running", x.get("destination") == "running"}; have == want {
			return
		}
	}
	t.Errorf("source %q, destination %q; want the guest to run at: %s", x.get("source"), x.get("destination"), where)
}

// sameMemory checks that the destination's memory equals the source's memory at the time of the suspend.
func (x fakeXL) sameMemory(t *testing.T) {
	t.Helper()
	if source, destination := x.get("source.memory"), x.get("destination.memory"); source != destination ||
		!strings.Contains(source, "5295") {
		t.Errorf("the memory was\n%s\nat the source, and is\n%s\nat the destination", source, destination)
	}
}
