package testbed

import (
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"time"
)

// hookScript lets a test act just before a move stops a guest.
// The script creates the file hook-asked and waits until the test creates hook-answered.
// It does nothing unless the hook is armed.
const hookScript = `#!/bin/sh
[ -e %[1]s/hook-armed ] || exit 0
: >%[1]s/hook-asked
n=0
while [ ! -e %[1]s/hook-answered ]; do
  n=$((n+1)); [ $n -gt 400 ] && exit 1
  sleep 0.01
done
`

// HookPath returns the path of the program that the daemons run before they stop a guest for a move.
func (c *Cluster) HookPath() string { return filepath.Join(c.options.Dir, "before-stop") }

func (c *Cluster) writeHook() error {
	if err := os.WriteFile(c.HookPath(), []byte(fmt.Sprintf(hookScript, c.options.Dir)), 0o700); err != nil {
		return fmt.Errorf("write the hook: %w", err)
	}
	return nil
}

// BeforeStop arranges for act to be called just before the next move stops its guest.
// The returned channel receives act's error, or ctx.Err() if ctx ends first.
// The program must be built with the tag "faults".
func (c *Cluster) BeforeStop(ctx context.Context, act func() error) (<-chan error, error) {
	if info, err := buildinfo.ReadFile(c.options.Binary); err != nil {
		return nil, err
	} else if !slices.Contains(info.Settings, debug.BuildSetting{Key: "-tags", Value: "faults"}) {
		return nil, fmt.Errorf("%s has no hook: build it with -tags faults", c.options.Binary)
	}
	flag := func(name string) string { return filepath.Join(c.options.Dir, "hook-"+name) }
	for _, name := range []string{"asked", "answered"} {
		if err := os.Remove(flag(name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	if err := os.WriteFile(flag("armed"), nil, 0o600); err != nil {
		return nil, err
	}
	done := make(chan error, 1)
	go func() {
		defer os.Remove(flag("armed"))
		for ctx.Err() == nil {
			if _, err := os.Stat(flag("asked")); err == nil {
				err = act()
				os.Remove(flag("armed"))
				done <- errors.Join(err, os.WriteFile(flag("answered"), nil, 0o600))
				return
			}
			time.Sleep(time.Millisecond)
		}
		done <- ctx.Err()
	}()
	return done, nil
}
