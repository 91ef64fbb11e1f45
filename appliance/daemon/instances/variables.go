package instances

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// A guest's UEFI variables and TPM state are files on its host. A move transfers them. For a failover, they are also
// stored in the cluster state.

// variablesInterval is the polling interval of the firmware files. They change on installs, updates and some boots.
const variablesInterval = 10 * time.Second

// KeepVariables saves the UEFI variables and TPM state of local guests to the cluster state whenever they change,
// until ctx ends.
func (h *Host) KeepVariables(ctx context.Context) {
	for seen := map[string]time.Time{}; clock.Pause(ctx, variablesInterval); {
		state := h.Loop.State()
		for _, c := range h.Loop.View().Instances {
			g, spec := state.Guests[c.Guest], h.Hypervisor.AllSpecs()[c.Guest]
			if c.Status != agent.Running || g.Owner != h.Self || g.Instance != c.Epoch ||
				len(spec.FirmwareFiles()) == 0 {
				continue
			}
			changed := newest(spec)
			if changed.Equal(seen[c.Guest]) && g.VariablesOf == h.Self {
				continue
			}
			if err := h.keepVariables(ctx, g, spec); err != nil {
				h.Log.Warn("cannot save the guest's UEFI variables and TPM state; "+
					"they will be missing after a failover", "guest", c.Guest, "error", err)
			}
			seen[c.Guest] = changed
		}
	}
}

// newest returns the latest modification time of the guest's firmware files.
func newest(s vm.Spec) (at time.Time) {
	for _, name := range s.FirmwareFiles() {
		if about, err := os.Stat(filepath.Join(s.StateDir, name)); err == nil && about.ModTime().After(at) {
			at = about.ModTime()
		}
	}
	return at
}

func (h *Host) keepVariables(ctx context.Context, g replicated.Guest, s vm.Spec) error {
	state, err := firmware.ReadState(s.StateDir, s.FirmwareFiles())
	if err != nil {
		return err
	}
	packed, err := state.Pack()
	if err != nil || g.VariablesOf == h.Self && bytes.Equal(packed, g.Variables) {
		return err
	}
	if len(packed) > replicated.MaxVariables {
		return fmt.Errorf("the compressed firmware files have %d bytes, but the cluster state allows at most %d",
			len(packed), replicated.MaxVariables)
	}
	h.Propose(ctx, "variables/"+g.Name, replicated.Command{
		KeepVariables: &replicated.KeepVariables{Host: h.Self, Guest: g.Name, Instance: g.Instance, Variables: packed},
	})
	return nil
}

// restoreVariables writes the guest's firmware files from the cluster state before the guest starts here. It does
// nothing if this host saved them, because its own files are then at least as new.
func (h *Host) restoreVariables(name string) error {
	g, spec := h.Loop.State().Guests[name], h.Hypervisor.AllSpecs()[name]
	if len(g.Variables) == 0 || g.VariablesOf == h.Self || len(spec.FirmwareFiles()) == 0 {
		return nil
	}
	// The definition may have lost its TPM or its UEFI firmware since the files were saved.
	state, err := firmware.Unpack(g.Variables, firmware.Files(firmware.UEFI, true))
	if err == nil {
		err = state.Write(spec.StateDir)
	}
	if err != nil {
		return fmt.Errorf("restore the UEFI variables and TPM state of guest %s from the cluster state: %w", name, err)
	}
	return nil
}
