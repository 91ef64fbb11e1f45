package instances

import (
	"archive/tar"
	"bytes"
	"compress/flate"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// What a guest's firmware and its TPM remember lies in files of its host. A move brings it along;
// for a takeover it is in the log.

// variablesEvery: it changes when a guest is installed or updated, and at some boots.
const variablesEvery = 10 * time.Second

// maxVariables bounds one file, in bytes: OVMF's variables have 528 KiB.
const maxVariables = 4 << 20

// KeepVariables enters what the firmware of the guests here remembers into the log when it has
// changed, until the daemon ends.
func (h *Host) KeepVariables(ctx context.Context) {
	for seen := map[string]time.Time{}; clock.Pause(ctx, variablesEvery); {
		state := h.Loop.State()
		for _, c := range h.Loop.View().Instances {
			g, spec := state.Guests[c.Guest], h.Hypervisor.AllSpecs()[c.Guest]
			if c.Status != agent.Running || g.Owner != h.Self || g.Instance != c.Epoch || len(spec.FirmwareFiles()) == 0 {
				continue
			}
			changed := newest(spec)
			if changed.Equal(seen[c.Guest]) && g.VariablesOf == h.Self {
				continue
			}
			if err := h.keepVariables(ctx, g, spec); err != nil {
				h.Log.Warn("a host that takes the guest over will not have its UEFI variables and its TPM", "guest", c.Guest, "error", err)
			}
			seen[c.Guest] = changed
		}
	}
}

// newest change of the guest's firmware files.
func newest(s vm.Spec) (at time.Time) {
	for _, name := range s.FirmwareFiles() {
		if about, err := os.Stat(filepath.Join(s.StateDir, name)); err == nil && about.ModTime().After(at) {
			at = about.ModTime()
		}
	}
	return at
}

func (h *Host) keepVariables(ctx context.Context, g replicated.Guest, s vm.Spec) error {
	packed, err := pack(s.StateDir, s.FirmwareFiles())
	if err != nil || g.VariablesOf == h.Self && bytes.Equal(packed, g.Variables) {
		return err
	}
	if len(packed) > replicated.MaxVariables {
		return fmt.Errorf("they have %d bytes when they are compressed, the log takes %d", len(packed), replicated.MaxVariables)
	}
	h.Say(ctx, "variables/"+g.Name, replicated.Command{KeepVariables: &replicated.KeepVariables{Host: h.Self, Guest: g.Name, Instance: g.Instance, Variables: packed}})
	return nil
}

// restoreVariables puts down what another host said last of the guest's firmware, before a copy
// is started here. What this host itself has is as new as what it said.
func (h *Host) restoreVariables(name string) error {
	g, spec := h.Loop.State().Guests[name], h.Hypervisor.AllSpecs()[name]
	if len(g.Variables) == 0 || g.VariablesOf == h.Self || len(spec.FirmwareFiles()) == 0 {
		return nil
	}
	if err := unpack(g.Variables, spec.StateDir, spec.FirmwareFiles()); err != nil {
		return fmt.Errorf("take the UEFI variables and the TPM of guest %s from the log: %w", name, err)
	}
	return nil
}

// pack the files into one compressed archive. One that is not there yet is left out.
func pack(dir string, names []string) ([]byte, error) {
	var b bytes.Buffer
	compressed, err := flate.NewWriter(&b, flate.BestCompression)
	if err != nil {
		return nil, err
	}
	archive := tar.NewWriter(compressed)
	for _, name := range names {
		content, err := os.ReadFile(filepath.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			err = archive.WriteHeader(&tar.Header{Name: name, Size: int64(len(content)), Mode: 0o600})
		}
		if err == nil {
			_, err = archive.Write(content)
		}
		if err != nil {
			return nil, err
		}
	}
	err = errors.Join(archive.Close(), compressed.Close())
	return b.Bytes(), err
}

// unpack writes those files below dir that have the names.
func unpack(packed []byte, dir string, names []string) error {
	archive := tar.NewReader(flate.NewReader(bytes.NewReader(packed)))
	for {
		head, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if head.Size > maxVariables || !slices.Contains(names, head.Name) {
			return fmt.Errorf("%.60q with %d bytes is no file of its firmware", head.Name, head.Size)
		}
		path := filepath.Join(dir, head.Name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		content, err := io.ReadAll(archive)
		if err == nil {
			err = atomicfile.Write(path, content, 0o600)
		}
		if err != nil {
			return err
		}
	}
}
