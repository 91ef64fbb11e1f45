package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/repo"
	"bumpless/appliance/testbed/station"
)

// checkout is a folder with the Makefile and the programs of `make try`, and its user. The user is root only on a
// machine on which other users cannot create taps.
type checkout struct {
	*testing.T
	dir  string
	user *syscall.Credential
}

func newCheckout(t *testing.T) checkout {
	dir, err := os.MkdirTemp("", "try-")
	e2e.Must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	c := checkout{T: t, dir: dir}
	tun, err := os.Stat(tunDevice)
	e2e.Must(t, err)
	if os.Getuid() == 0 && tun.Mode()&0o006 == 0o006 {
		c.user = &syscall.Credential{Uid: 65534, Gid: 65534}
	}
	build := exec.Command("sh", "-ec", `mkdir -p $0/out/cache $0/tmp $0/work; cp Makefile $0; cp "$@" $0/out/cache
		go build -o $0/out/bumpless ./appliance; go build -o $0/out/try/site ./appliance/testbed/cmd/try
		ln -s site $0/out/try/bumpless; chmod -R a+rX $0; chmod 1777 $0/tmp $0/work`,
		dir, e2e.GuestFile(t, "guest-vmlinuz"), e2e.GuestFile(t, "guest-initrd"))
	build.Dir = repo.Root()
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return c
}

func (c checkout) shell(script string) *exec.Cmd {
	cmd := exec.Command("sh", "-c", script)
	cmd.Dir, cmd.Env = c.dir, []string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + c.dir + "/tmp", "HOME=" + c.dir + "/tmp"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: c.user, Setpgid: true, Pdeathsig: syscall.SIGKILL}
	return cmd
}

// expect runs a shell script, and checks its exit status and its output.
func (c checkout) expect(script string, status int, text string) {
	c.Helper()
	cmd := c.shell(script)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != status || !bytes.Contains(out, []byte(text)) {
		c.Errorf("%s = %v:\n%s\nwant status %d and %q", script, err, out, status, text)
	}
}

// traces lists the files and mounts that a run could leave.
func (c checkout) traces() string {
	out, err := c.shell(`find . -path ./work -prune -o -print | sort; ls /dev/shm | grep bumpless-
		grep -e " $PWD" -e " /dev/shm" /proc/self/mountinfo; true`).Output()
	e2e.Must(c.T, err)
	return string(out)
}

// trial is one run of `make try`.
type trial struct {
	checkout
	make  *exec.Cmd
	input io.WriteCloser
	log   string // the file with its output
	read  int    // how much of the output await has consumed
}

func (c checkout) start() *trial {
	r := &trial{checkout: c, make: c.shell("exec make GO=true -o try-programs try"), log: c.TempDir() + "/output"}
	out, err := os.Create(r.log)
	e2e.Must(c.T, err)
	defer out.Close()
	r.make.Stdout, r.make.Stderr = out, out
	r.input, err = r.make.StdinPipe()
	e2e.Must(c.T, errors.Join(err, r.make.Start()))
	c.Cleanup(func() {
		_ = r.make.Process.Kill() // it has usually ended
		c.Logf("make try printed:\n%s", r.output())
	})
	return r
}

func (r *trial) output() string {
	out, err := os.ReadFile(r.log)
	e2e.Must(r.T, err)
	return string(out)
}

// await waits for further output that matches the pattern, and returns the last group of the match.
func (r *trial) await(pattern string) string {
	r.Helper()
	re := regexp.MustCompile(pattern)
	for end := time.Now().Add(4 * time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		text := r.output()[r.read:]
		if at := re.FindStringSubmatchIndex(text); at != nil {
			r.read += at[1]
			return text[at[len(at)-2]:at[len(at)-1]]
		} else if strings.Contains(text, "error: ") || strings.Contains(text, "make: ***") {
			break
		}
	}
	r.Fatalf("the output does not match %q", pattern)
	return ""
}

// enter types a command of the menu, and calls await.
func (r *trial) enter(command, pattern string) string {
	r.Helper()
	r.read = len(r.output())
	_, err := fmt.Fprintln(r.input, command)
	e2e.Must(r.T, err)
	return r.await(pattern)
}

const linkPattern = `(https://127\.0\.0\.1:\S+)\n`

// awaitAlarm logs in with the link, and waits until the page shows an alarm about the subject.
func (r *trial) awaitAlarm(link, subject string) {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), 2*time.Minute)
	defer cancel()
	page, err := station.LogInWithLink(ctx, link)
	e2e.Must(r.T, err)
	defer page.Close()
	e2e.WaitFor(r.T, "an alarm about "+subject, func() bool {
		alarms, err := page.Alarms(ctx)
		e2e.Must(r.T, err)
		return slices.ContainsFunc(alarms, func(a station.PageAlarm) bool { return strings.Contains(a.Subject, subject) })
	})
}

// family returns a process and its descendants. Each process precedes its children.
func family(pid int) []int {
	list := []int{pid}
	// The pattern is valid, and a process may end at any time.
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, file := range files {
		children, _ := os.ReadFile(file)
		for field := range strings.FieldsSeq(string(children)) {
			if child, err := strconv.Atoi(field); err == nil {
				list = append(list, family(child)...)
			}
		}
	}
	return list
}

// Positions in the family of make.
const makeProcess, outerProcess, innerProcess = 0, 1, 2

// end sends a signal to one process, and waits until all processes of the run are gone. A namespace ends with its last
// process.
func (r *trial) end(position int, signal syscall.Signal) {
	r.Helper()
	pids := family(r.make.Process.Pid)
	if len(pids) < 6 {
		r.Fatalf("the processes = %v; want make, the site and three hosts", pids)
	}
	e2e.Must(r.T, syscall.Kill(pids[position], signal))
	e2e.WaitFor(r.T, fmt.Sprint("the end of ", pids), func() bool {
		return !slices.ContainsFunc(pids, func(pid int) bool {
			_, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid)) // a zombie has no namespace
			return err == nil
		})
	})
	if err := r.make.Wait(); signal == syscall.SIGINT && err != nil {
		r.Errorf("make ended with %v after SIGINT; want success", err)
	}
}

func TestE2ELongTheTrialSiteWorksAndLeavesNothingBehind(t *testing.T) {
	c := newCheckout(t)
	before := c.traces()
	r := c.start()

	// Further runs start beside the first, and are ended in different ways.
	r.await("installing the hosts")
	for _, way := range []struct {
		position int
		signal   syscall.Signal
	}{{outerProcess, syscall.SIGKILL}, {innerProcess, syscall.SIGKILL}, {outerProcess, syscall.SIGINT}} {
		second := c.start()
		second.await("waiting for")
		c.expect("BUMPLESS_TRY=2 out/try/bumpless status", 1, "still starting")
		second.end(way.position, way.signal)
		c.expect("BUMPLESS_TRY=2 out/try/bumpless status", 1, "not running")
	}

	r.await("The site is up")
	r.await(linkPattern)
	r.await(" out/try/bumpless status")
	r.enter("fault", `main1 on \S+ tripped after \d+ ms; main2 on \S+ tripped after \d+ ms`)
	c.expect("out/try/bumpless status", 0, "bay-1")
	c.expect("out/try/bumpless no-such-command", 2, "no-such-command")
	c.expect("cd work && ../out/try/bumpless guest export gateway >g.yaml && "+
		"../out/try/bumpless guest edit gateway g.yaml", 0, "")

	r.enter("pull host-b lan-b", "Watch")
	r.awaitAlarm(r.enter("web", linkPattern), "host-b")
	r.enter("plug host-b lan-b", "is plugged in")

	r.enter("hang main2", "main2 is silent")
	r.enter("fault", `main1 on \S+ tripped after \d+ ms; main2 did not trip`)
	server := r.await(`main2 publishes from (\S+)\n`)

	r.enter("fail "+server, "main2 publishes from")
	r.enter("repair "+server, "main. publishes from "+server)

	r.enter("cut host-a", "main. is silent")
	c.expect("out/try/bumpless status", 0, "host-a")
	r.enter("restore host-a", "main. publishes from host-a")
	r.awaitAlarm(r.enter("cut witness", linkPattern), "witness")
	r.enter("restore witness", "has power again")
	r.enter("status", "bay-1")
	r.enter("help", "quit")

	// The site outlasts its input. A frozen server misses its watchdog, and comes back.
	e2e.Must(t, r.input.Close())
	for _, pid := range family(r.make.Process.Pid) {
		if line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); err == nil &&
			bytes.Contains(line, []byte("\x00host\x00host-b\x00")) {
			for _, pid := range family(pid) {
				_ = syscall.Kill(pid, syscall.SIGSTOP) // the process may have ended
			}
		}
	}
	r.await("host-b was reset by its watchdog")
	r.await("publishes from host-b")

	r.end(makeProcess, syscall.SIGKILL)
	c.expect("out/try/bumpless status", 1, "not running")
	if after := c.traces(); after != before {
		t.Errorf("the files and mounts are\n%s\nwant\n%s", after, before)
	}
}
