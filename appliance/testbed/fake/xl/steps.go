package main

import (
	"fmt"
	"os"
	"time"
)

// Steps of a move at which a test can hold xl, in their order.
const (
	starting    = "starting"     // source: it has not asked for the destination yet
	firstPass   = "first-pass"   // source: half of the memory was sent
	laterPass   = "later-pass"   // source
	lastPass    = "last-pass"    // source: the guest is suspended
	receiving   = "receiving"    // destination: some of the last pass has come
	deviceState = "device-state" // source: all memory was sent
	loading     = "loading"      // destination: it has everything, and has not said so
	yielding    = "yielding"     // source: the destination is ready
	resuming    = "resuming"     // destination: the guest is its own, and does not run yet
	reporting   = "reporting"    // destination: the guest runs, and nobody was told
	releasing   = "releasing"    // source: the guest runs elsewhere, its copy is still there
)

// passSteps are the steps within the six passes.
var passSteps = [6]string{0: firstPass, 3: laterPass, 5: lastPass}

// Files of the test's, beside the domains.
const (
	holdFile    = "/run/xen-hold"
	heldFile    = "/run/xen-held"
	journalFile = "/run/xen-journal"
)

// reach a step, and wait there while a test wants that.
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

// gone are the flags of a domain that is no more.
const gone = "gone"

// note in the journal what a domain is from now on.
func note(id int, flags string) error {
	f, err := os.OpenFile(journalFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = fmt.Fprintln(f, time.Now().UnixMicro(), id, flags)
	return err
}
