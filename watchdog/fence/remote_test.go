package fence

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// launcher returns a Launcher whose processes are goroutines.
func launcher(process func(net.Conn)) Launcher {
	return func() (net.Conn, error) {
		ours, theirs := net.Pipe()
		go func() {
			defer theirs.Close()
			process(theirs)
		}()
		return ours, nil
	}
}

func remote(t *testing.T, process func(net.Conn)) *Remote {
	d, err := OpenRemote(Config{Kind: KindExec}, launcher(process))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// answer replies to each request with format, in which %d is the request's ID.
func answer(conn net.Conn, format string) {
	for requests := json.NewDecoder(conn); ; {
		var r request
		if requests.Decode(&r) != nil {
			return
		}
		fmt.Fprintf(conn, format+"\n", r.ID)
	}
}

func TestRemoteReplacesAFaultyProcess(t *testing.T) {
	for name, fault := range map[string]func(net.Conn){
		"crashes":                 func(c net.Conn) { messages(c).Scan() },
		"hangs":                   func(c net.Conn) { _, _ = io.Copy(io.Discard, c) },
		"replies to another call": func(c net.Conn) { answer(c, `{"ID":7%d,"Power":"off"}`) },
		"sends garbage":           func(c net.Conn) { answer(c, `off %d`) },
		"floods": func(c net.Conn) {
			messages(c).Scan()
			for _, err := c.Write(make([]byte, 4096)); err == nil; {
				_, err = c.Write(make([]byte, 4096))
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var started, running atomic.Int32
			d := remote(t, func(c net.Conn) {
				running.Add(1)
				defer running.Add(-1)
				if started.Add(1) == 1 {
					fault(c)
				} else {
					answer(c, `{"ID":%d,"Power":"on"}`)
				}
			})
			for range 3 { // a failed process is not restarted at once
				began := time.Now()
				p, err := d.Power(within(t, time.Second))
				if p != Unknown || err == nil || time.Since(began) > time.Second {
					t.Errorf("the process %s: Power() = %s, %v after %v; want an error in time",
						name, p, err, time.Since(began))
				}
			}
			time.Sleep(hangTime + restartDelay)
			if p, err := d.Power(within(t, time.Second)); p != On || started.Load() != 2 {
				t.Errorf("the process %s: later, Power() = %s, %v from process %d; want on from the second process",
					name, p, err, started.Load())
			}
			d.Close()
			time.Sleep(lingerTime)
			if synctest.Wait(); running.Load() != 0 {
				t.Errorf("the process %s: %d processes run after Close", name, running.Load())
			}
		})
	}
}

// The driver process may not read the password file, and a changed password applies without a new process.
func TestRemotePassesThePassword(t *testing.T) {
	dir := t.TempDir()
	c := Config{Kind: KindExec, Program: filepath.Join(dir, "strip"), PasswordFile: passwordFile(t, "on")}
	script := "#!/bin/sh\n[ $FENCE_PASSWORD_FILE != " + c.PasswordFile + " ] && cat $FENCE_PASSWORD_FILE\n"
	if err := os.WriteFile(c.Program, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	d, err := OpenRemote(c, launcher(func(c net.Conn) { _ = Serve(c) }))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []Power{On, Off} {
		if err := os.WriteFile(c.PasswordFile, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
		if p, err := d.Power(within(t, 10*time.Second)); p != want {
			t.Errorf("Power() = %s, %v; want %s", p, err, want)
		}
	}
	os.Remove(c.PasswordFile)
	_, err = d.Power(within(t, 10*time.Second))
	wantError(t, err, c.PasswordFile, "no such file")
}

// A driver process that was stalled must not switch off a host that may have recovered since.
func TestLateRequestIsNotExecuted(t *testing.T) {
	s := &server{on: true}
	d := driver{device: ipmiOf(t, s)}
	if _, err := d.execute(request{Op: opSwitchOff, Deadline: monotonic()}); err == nil || !s.PowerOn() {
		t.Errorf("execute() = %v, and the server is on: %v; want an error and no effect", err, s.PowerOn())
	}
}

func TestProgramOutputIsBounded(t *testing.T) {
	d, _ := strip(t, "head -c 1000000 /dev/zero >&2; exit 1")
	if _, err := d.Power(context.Background()); err == nil || strings.Count(err.Error(), "\x00") != maxOutput {
		t.Errorf("Power() returns an error of %d bytes; want %d bytes of output", len(fmt.Sprint(err)), maxOutput)
	}
}
