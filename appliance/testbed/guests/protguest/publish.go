package main

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/testbed/protection"
	"bumpless/iec61850/data"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
)

// publisherRole is the argument that makes this program the publisher.
const publisherRole = "publisher"

// publisherNice is the nice value of the publisher process. A real-time priority would be worse. Go's runtime spins
// while it waits for another thread, and on a single CPU a spinning real-time thread starves that thread.
// This caused gaps of 1.2 to 1.9 s.
const publisherNice = -20

// startPublisher starts the GOOSE publisher as a separate process. A goroutine next to the memory writers would wake
// up late, because it can land in Go's global run queue, which a busy scheduler checks only every 61st round.
// This caused several gaps of 280 ms per minute.
func startPublisher(shared *os.File) (*exec.Cmd, error) {
	cmd := exec.Command("/proc/self/exe", publisherRole)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.ExtraFiles = []*os.File{shared}
	return cmd, startNice(cmd, publisherNice)
}

// startNice starts a process with the given nice value. It sets the value on the calling thread for the process to
// inherit, then resets it.
func startNice(cmd *exec.Cmd, nice int) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Setpriority(unix.PRIO_PROCESS, 0, nice); err != nil {
		return fmt.Errorf("set the priority of %s: %w", cmd.Path, err)
	}
	err := cmd.Start()
	if nerr := unix.Setpriority(unix.PRIO_PROCESS, 0, 0); err == nil && nerr != nil {
		err = nerr
	}
	return err
}

func runPublisher() error {
	settings, err := readSettings()
	if err != nil {
		return err
	}
	state, err := mapCounters(sharedFD)
	if err != nil {
		return err
	}
	conn, err := ether.Open("eth0") // send only: without EtherTypes it receives nothing
	if err != nil {
		return err
	}
	publish(conn, settings, state)
	return nil
}

// publish sends the data set once per period. Each frame is a new GOOSE state, because the counters have changed.
func publish(conn *ether.Conn, s protection.Settings, c *counters) {
	publisher := goose.NewPublisher(goose.Frame{APPID: s.GooseAPPID, PDU: goose.PDU{
		GocbRef: s.GocbRef, DatSet: s.GocbRef + "$ds", GoID: "protguest", ConfRev: protection.ConfRev,
	}}, goose.Timing{T1: s.GoosePeriod, T0: s.GoosePeriod, Lives: 3})
	start := time.Now()
	for next := time.Duration(0); ; next += s.GoosePeriod {
		if wait := next - time.Since(start); wait > 0 {
			ts := unix.NsecToTimespec(int64(wait))
			_ = unix.ClockNanosleep(unix.CLOCK_MONOTONIC, 0, &ts, nil) // waking early is harmless
		} else if wait < -s.GoosePeriod {
			next = time.Since(start) // too late: skip the missed frames instead of sending a burst
		}
		now := time.Since(start)
		set := c.report().DataSet()
		switch c.currentMode() {
		case protection.Silent:
			continue
		case protection.InTest:
			set = append(set, protection.TestQuality)
		}
		publisher.Set(set, now, timestamp())
		if frame, due := publisher.Poll(now); due {
			send(conn, s, frame)
		}
	}
}

func timestamp() data.Timestamp {
	return data.At(time.Now(), data.ClockNotSynchronised|data.AccuracyUnspecified)
}

func send(conn *ether.Conn, s protection.Settings, frame goose.Frame) {
	payload, err := goose.Marshal(frame)
	if err != nil {
		fmt.Println("protguest:", err)
		return
	}
	err = conn.Send(ether.Frame{Dst: s.GooseDst, VLAN: ether.VLAN{Present: true, Priority: 4, ID: s.GooseVLAN},
		EtherType: goose.EtherType, Payload: payload})
	if err != nil {
		fmt.Println("protguest:", err)
	}
}
