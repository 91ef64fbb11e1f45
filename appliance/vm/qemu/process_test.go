package qemu

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"bumpless/appliance/vm"
)

// The test writes its own proc file system, because only root could start processes of other users.
func TestOnlyRootCanCreateAnInstance(t *testing.T) {
	const recorded, started = 40, 5000
	root, stranger := os.Geteuid(), os.Geteuid()+1
	for _, c := range []struct {
		what               string
		hasRecord          bool
		pid, session, user int
		started            int
		poses, setuid      bool
		state              string
		want               bool
	}{
		{"the recorded process", true, recorded, recorded, guestUID("main1"), started, true, false, "S", true},
		{"it erased its arguments", true, recorded, recorded, guestUID("main1"), started, false, false, "S", true},
		{"it has exited", true, recorded, recorded, guestUID("main1"), started, false, false, "Z", false},
		{"the child of a recorded script", true, 41, recorded, guestUID("main1"), started, true, false, "S", true},
		{"a user has got its PID", true, recorded, recorded, stranger, started + 1, true, false, "S", false},
		{"another process of root", true, 41, 41, root, started, true, false, "S", false},
		{"the daemon died before the record", false, 41, 41, root, started, true, false, "S", true},
		{"that QEMU has dropped root", false, 41, 41, guestUID("main1"), started, true, false, "S", true},
		{"a user's process", false, 41, 41, stranger, started, true, false, "S", false},
		{"another guest's QEMU", false, 41, 41, guestUID("main2"), started, true, false, "S", false},
		{"a set-user-ID program", false, 41, 41, root, started, true, true, "S", false},
	} {
		r := &Runner{Store: vm.Store{RunDir: t.TempDir()}, proc: t.TempDir()}
		dir, proc := r.Dir("main1", 3), filepath.Join(r.proc, strconv.Itoa(c.pid))
		files := map[string]string{
			proc + "/cmdline": "qemu\x00",
			proc + "/exe":     "",
			proc + "/status":  fmt.Sprintf("Name:\tqemu\nUid:\t%d\t%d\t0\t0\n", c.user, root),
			proc + "/stat": fmt.Sprintf("%d (a) R 1 (b) %s 1 1 %d 0 0 0 0 0 0 0 0 0 0 0 20 0 1 0 %d 0\n",
				c.pid, c.state, c.session, c.started),
		}
		if c.poses {
			files[proc+"/cmdline"] += "socket,id=qmp,path=" + filepath.Join(dir, vm.DaemonSocket) + "\x00"
		}
		if c.hasRecord {
			files[filepath.Join(dir, processFile)] = fmt.Sprintln(recorded, started)
		}
		for name, content := range files {
			if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if c.setuid {
			if err := os.Chmod(proc+"/exe", os.ModeSetuid|0o600); err != nil {
				t.Fatal(err)
			}
		}
		if found, err := r.Find(); err != nil || (len(found) == 1 && found[0].Epoch == 3) != c.want {
			t.Errorf("%s: Find() = %v, %v; want an instance: %v", c.what, found, err, c.want)
		}
	}
}

func TestAnInstanceIsExitingOnceAllItsThreadsAre(t *testing.T) {
	const pid, runs, exits = 40, 0x400040, 0x40044c
	for _, c := range []struct {
		what    string
		flags   []int // of each listed thread
		threads int
		devices bool
		want    bool
	}{
		{"the last thread frees the memory", []int{exits, exits}, 2, false, true},
		{"a thread is still in a write", []int{exits, runs}, 2, false, false},
		{"a thread is not listed", []int{exits, exits}, 3, false, false},
		{"no thread is listed", nil, 2, false, false},
		{"a device may still send", []int{exits, exits}, 2, true, false},
	} {
		r := &Runner{Store: vm.Store{RunDir: t.TempDir()}, proc: t.TempDir()}
		dir := r.Dir("main1", 3)
		stat := func(flags int) string {
			return fmt.Sprintf("%d (qemu) Z 1 1 %[1]d 0 0 %d 0 0 0 0 0 0 0 0 20 0 %d 0 5000 0\n", pid, flags, c.threads)
		}
		files := map[string]string{r.procFile(pid, "cmdline"): "", r.procFile(pid, "stat"): stat(exits),
			filepath.Join(dir, processFile): fmt.Sprintln(pid, 5000)}
		for i, flags := range c.flags {
			files[r.procFile(pid, fmt.Sprintf("task/%d/stat", pid+i))] = stat(flags)
		}
		if c.devices {
			files[filepath.Join(dir, devicesFlag)] = ""
		}
		for name, content := range files {
			err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(content), 0o600))
			if err != nil {
				t.Fatal(err)
			}
		}
		if found, err := r.Find(); err != nil || len(found) != 1 || found[0].Exiting != c.want {
			t.Errorf("%s: Find() = %+v, %v; want an instance with Exiting = %v", c.what, found, err, c.want)
		}
	}
}

func TestRecordedProcessIsFound(t *testing.T) {
	r := &Runner{Store: vm.Store{RunDir: t.TempDir()}}
	dir := r.Dir("main1", 3)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := r.recordProcess(dir, os.Getpid()); err != nil {
		t.Fatal(err)
	}
	if found, err := r.Find(); err != nil || len(found) != 1 || found[0].PID != os.Getpid() {
		t.Errorf("Find() = %v, %v; want this process", found, err)
	}
}

func FuzzParseStat(f *testing.F) {
	f.Add([]byte("7 (a) b) S 1 1 7 0 0 0 0 0 0 0 0 0 0 0 20 0 1 0 5000 0\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := parseStat(7, b); err == nil && s.pid != 7 {
			t.Errorf("parseStat(7, %q) has the PID %d", b, s.pid)
		}
	})
}
