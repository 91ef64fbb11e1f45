//go:build linux && faults

package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"time"
)

// hookTimeout is the time limit of the test bed's hook.
const hookTimeout = 5 * time.Second

// A test build runs the program that BUMPLESS_BEFORE_STOP names just before a move stops a guest. The move is refused
// unless the program succeeds. See testbed.Cluster.BeforeStop.
func init() {
	program := os.Getenv("BUMPLESS_BEFORE_STOP")
	if program == "" {
		return
	}
	beforeStop = func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, hookTimeout)
		defer cancel()
		if out, err := exec.CommandContext(ctx, program).CombinedOutput(); err != nil {
			return fmt.Errorf("the test hook failed: %w: %.200s", err, bytes.TrimSpace(out))
		}
		return nil
	}
}
