//go:build linux

package commands

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"bumpless/appliance/cli/output"
	"bumpless/appliance/flows/setup"
	"bumpless/appliance/host/discover"
)

// interruptedMachine gets Ctrl-C during its first step.
type interruptedMachine struct {
	setup.Debian
	interrupt func()
}

func (m interruptedMachine) Observe(context.Context, discover.Peers) (discover.Facts, error) {
	m.interrupt()
	return discover.Facts{}, errors.New("signal: interrupt")
}

func TestAnInterruptedSetupAsksForARepetition(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	v := &Runner{Screen: &output.Screen{Out: io.Discard}}
	root := v.Root("", v.SiteCommand(func() setup.Setup {
		return setup.Setup{Machine: interruptedMachine{interrupt: cancel}, HostFile: t.TempDir() + "/host.yaml"}
	}))
	var errs strings.Builder
	status := v.Execute(ctx, root, []string{"site", "create", "north"}, &output.Screen{Out: &errs})
	if status != Failed || !strings.HasPrefix(errs.String(), "interrupted: repeat") {
		t.Errorf("site create = %d, %q; want 1, and the advice to repeat it", status, &errs)
	}
}
