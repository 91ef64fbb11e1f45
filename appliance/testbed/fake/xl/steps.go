package main

import (
	"fmt"
	"os"
	"time"
)

// Steps of a migration at which a test can pause xl, from first to last.
const (
	starting    = "starting"     // source: has not contacted the destination yet
	firstPass   = "first-pass"   // source: half of the memory was sent
	laterPass   = "later-pass"   // source
	lastPass    = "last-pass"    // source: the guest is suspended
	receiving   = "receiving"    // destination: part of the last pass has arrived
	deviceState = "device-state" // source: all memory was sent
	loading     = "loading"      // destination: has received everything, but not acknowledged it
	yielding    = "yielding"     // source: the destination is ready
	resuming    = "resuming"     // destination: owns the guest, which does not run yet
	reporting   = "reporting"    // destination: runs the guest, but has not reported that
	releasing   = "releasing"    // source: the guest runs elsewhere, but the old domain still exists
)

// passSteps names the steps at which a test can pause xl during its six passes over the guest's memory.
var passSteps = [6]string{0: firstPass, 3: laterPass, 5: lastPass}

// Files through which a test controls and observes the fake xl.
const (
	holdFile    = "/run/xen-hold"
	heldFile    = "/run/xen-held"
	journalFile = "/run/xen-journal"
)

// reach is called when xl gets to a step of the migration. If the test has asked xl to pause at that step, it blocks
// until the test lets xl continue.
func reach(step string) {
	for held := false; holds(step); time.Sleep(2 * time.Millisecond) {
		if !held {
			held = os.WriteFile(heldFile, nil, 0o644) == nil
		}
	}
}

func holds(step string) bool {
	text, err := os.ReadFile(holdFile)
	return err == nil && string(text) == step
}

// gone is the state that the fake xl writes to its journal file when a domain is destroyed.
const gone = "gone"

// note appends a domain's new state to the journal.
func note(id int, flags string) error {
	f, err := os.OpenFile(journalFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = fmt.Fprintln(f, time.Now().UnixMicro(), id, flags)
	return err
}
