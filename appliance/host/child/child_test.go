package child

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestMain(m *testing.M) {
	Main(Program{Name: "hostile", Run: hostile}, Program{Name: "parent", Run: hostile, StartsProcesses: true})
	os.Exit(m.Run())
}

// hostile executes each line from the test, and replies with the error.
func hostile(daemon net.Conn, files []*os.File) error {
	var kept [][]byte
	for lines := bufio.NewScanner(daemon); lines.Scan(); {
		var err error
		switch what, argument, _ := strings.Cut(lines.Text(), " "); what {
		case "read":
			_, err = os.ReadFile(argument)
		case "signal":
			err = unix.Kill(os.Getppid(), 0)
		case "run":
			err = exec.Command("true").Run()
		case "linger":
			cmd := exec.Command("sleep", "60")
			cmd.Stdout = files[0]
			err = cmd.Start()
		case "unshare":
			err = unix.Unshare(unix.CLONE_FS)
		case "outlive":
			err = unix.Prctl(unix.PR_SET_PDEATHSIG, 0, 0, 0, 0)
		case "write":
			_, err = files[0].WriteString("x")
		case "share":
			var id int
			if id, err = unix.SysvShmGet(unix.IPC_PRIVATE, 4096, 0o600); err == nil {
				_, _ = unix.SysvShmCtl(id, unix.IPC_RMID, nil) // the test fails either way
			}
		case "environment":
			if os.Getenv("SECRET") == "" {
				err = os.ErrNotExist
			}
		case "panic":
			go panic("a damaged reply")
			select {}
		case "allocate":
			for range 4 * maxDataBytes >> 24 {
				kept = append(kept, make([]byte, 1<<24))
			}
			err = fmt.Errorf("allocated %d blocks", len(kept))
		case "print":
			for range 1 << 20 {
				fmt.Fprintln(os.Stderr, "noise")
			}
		}
		fmt.Fprintln(daemon, err)
	}
	return nil
}

func start(t *testing.T, o Options) *Process {
	t.Helper()
	p, err := Start(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p
}

// ask returns the child's reply, or "" if the child has ended.
func ask(p *Process, line string) string {
	fmt.Fprintln(p, line)
	reply, _ := bufio.NewReader(p).ReadString('\n')
	return strings.TrimSpace(reply)
}

func TestChildIsConfined(t *testing.T) {
	t.Setenv("SECRET", "x")
	secret := filepath.Join(t.TempDir(), "secret")
	file, err := os.OpenFile(secret, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	p := start(t, Options{Name: "hostile", Files: []*os.File{file}})
	if got := ask(p, "read /proc/self/status"); got != "<nil>" {
		t.Fatalf("reply = %q; the child has ended with: %v", got, p.Close())
	}
	denied, facts := []string{"run", "unshare", "outlive", "write", "share", "environment"}, []string{"NoNewPrivs:\t1\n", "Seccomp:\t2\n"}
	if id := User(Service, "hostile/"); CanChangeUser() {
		denied = append(denied, "signal", "read "+secret)
		facts = append(facts, fmt.Sprintf("Uid:\t%[1]d\t%[1]d\t%[1]d\t%[1]d\nGid:\t%[1]d\t", id), "Groups:\t \n",
			"CapPrm:\t0000000000000000\n")
	}
	for _, line := range denied {
		if got := ask(p, line); got == "<nil>" || got == "" {
			t.Errorf("%s: reply = %q; want an error", line, got)
		}
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	for _, fact := range facts {
		if !strings.Contains(string(status), fact) {
			t.Errorf("the child's status lacks %q: %s, %v", fact, status, err)
		}
	}
}

func TestFaultEndsOnlyTheChild(t *testing.T) {
	for line, want := range map[string]string{"panic": "a damaged reply", "allocate": "memory", "print": "noise"} {
		p := start(t, Options{Name: "hostile"})
		if got := ask(p, line); got != "" {
			t.Errorf("%s: reply = %q; want the child to end", line, got)
			continue
		}
		<-p.Done()
		if err := p.Close(); !strings.Contains(err.Error(), want) {
			t.Errorf("%s: Close() = %v; want %q", line, err, want)
		}
	}
}

func TestCloseEndsTheChildsProcesses(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	p := start(t, Options{Name: "parent", Files: []*os.File{w}})
	w.Close()
	if got := ask(p, "linger"); got != "<nil>" {
		t.Fatalf("reply = %q", got)
	}
	p.Close()
	if err := r.SetReadDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("a process still holds the pipe: %v", err)
	}
}

func TestHasUsers(t *testing.T) {
	for ids, want := range map[string]bool{
		"         0          0 4294967295\n":  true,
		"0 1000 1\n":                          false,
		"0 0 65536\n65536 65536 4294901759\n": true,
		"":                                    false,
	} {
		if got := hasUsers(ids); got != want {
			t.Errorf("hasUsers(%q) = %v; want %v", ids, got, want)
		}
	}
}

func TestReservedForRoot(t *testing.T) {
	private := filepath.Join(t.TempDir(), "program")
	if err := os.WriteFile(private, nil, 0o700); err != nil {
		t.Fatal(err)
	}
	for program, want := range map[string]bool{"/bin/sh": false, private: true, "/missing": false} {
		if got := ReservedForRoot(program); got != want {
			t.Errorf("ReservedForRoot(%s) = %v; want %v", program, got, want)
		}
	}
}
