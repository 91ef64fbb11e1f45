//go:build knownbugs

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"bumpless/migrate/qmp"
)

// With the tag knownbugs the stand-in has the real block layer of QEMU.

// disks is a qemu-storage-daemon with the guest's images; nil for a guest without any.
var disks *qmp.Client

// diskSocket is where the first disk is written to, in the guest's place.
var diskSocket string

func init() {
	if err := openDisks(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "stand-in:", err)
		os.Exit(1)
	}
}

// openDisks as QEMU would, and end with them.
func openDisks(args []string) error {
	if !slices.Contains(args, "-blockdev") {
		return nil
	}
	dir := filepath.Dir(monitorSockets(args)[0])
	diskSocket = dir + "/guest.nbd"
	words := []string{"--chardev", "socket,server=on,wait=on,id=c,path=" + dir + "/disks.sock"}
	for i, a := range args {
		if a == "-blockdev" {
			words = append(words, "--blockdev", args[i+1])
		}
	}
	c := exec.Command("qemu-storage-daemon", append(words, "--nbd-server", "addr.type=unix,addr.path="+diskSocket, "--export", "type=nbd,id=e,node-name=d0,name=d0,writable=on", "--monitor", "chardev=c")...)
	c.Stderr, c.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // it inherits the copy's folder
	if err := c.Start(); err != nil {
		return err
	}
	go func() { fmt.Fprintln(os.Stderr, "stand-in: its disks:", c.Wait()); os.Exit(1) }()
	var err error
	for range 1000 {
		if disks, err = qmp.Dial(context.Background(), dir+"/disks.sock"); err == nil {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	return err
}

// ofDisks answers a line of the monitor that concerns them.
func ofDisks(line []byte) (answer string, is bool) {
	var q struct {
		Execute   string
		Arguments map[string]any
	}
	if disks == nil || json.Unmarshal(line, &q) != nil {
		return "", false
	}
	if q.Execute == "human-monitor-command" {
		command := strings.Split(fmt.Sprint(q.Arguments["command-line"]), `"`)[1]
		c := exec.Command("qemu-io", "-f", "raw", "nbd+unix:///d0?socket="+diskSocket, "-c", command, "-c", "aio_flush")
		c.Stdout, c.Stderr = os.Stdout, os.Stderr
		go c.Run()
		return `"return": ""`, true
	}
	if !strings.Contains(q.Execute, "block") && !strings.Contains(q.Execute, "job") {
		return "", false
	}
	var arguments any
	if q.Arguments != nil {
		arguments = q.Arguments
	}
	var result json.RawMessage
	if err := disks.Execute(context.Background(), q.Execute, arguments, &result); err != nil {
		text, _ := json.Marshal(err.Error())
		return `"error": {"class": "GenericError", "desc": ` + string(text) + `}`, true
	}
	return `"return": ` + string(result), true
}
