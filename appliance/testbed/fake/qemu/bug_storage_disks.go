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

// With the build tag knownbugs, the fake QEMU uses the real block layer of QEMU.

// disks is the monitor of a qemu-storage-daemon that holds the guest's images. It is nil if the guest has no disks.
var disks *qmp.Client

// diskSocket is the NBD socket through which simulated guest writes reach the first disk.
var diskSocket string

func init() {
	if err := openDisks(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "fake QEMU:", err)
		os.Exit(1)
	}
}

// openDisks opens the -blockdev arguments in a qemu-storage-daemon. This process exits when that daemon does.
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
	c := exec.Command("qemu-storage-daemon", append(words,
		"--nbd-server", "addr.type=unix,addr.path="+diskSocket,
		"--export", "type=nbd,id=e,node-name=d0,name=d0,writable=on",
		"--monitor", "chardev=c")...)
	// qemu-storage-daemon inherits this process's working directory, which is the folder of the guest's instance.
	c.Stderr, c.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := c.Start(); err != nil {
		return err
	}
	go func() { fmt.Fprintln(os.Stderr, "fake QEMU: qemu-storage-daemon exited:", c.Wait()); os.Exit(1) }()
	var err error
	for range 1000 {
		if disks, err = qmp.Dial(context.Background(), dir+"/disks.sock"); err == nil {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	return err
}

// diskCommand answers a QMP command that concerns the disks. It returns false for any other command.
func diskCommand(line []byte) (answer string, is bool) {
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
