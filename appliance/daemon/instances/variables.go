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

// A guest's UEFI variables and TPM state are files on its host. A move transfers them. For a failover, they are also
// stored in the cluster state.

// variablesInterval is the polling interval of the firmware files. They change on installs, updates and some boots.
const variablesInterval = 10 * time.Second

// maxVariables is the maximum size of one firmware file in bytes. OVMF's variable store is 528 KiB.
const maxVariables = 4 << 20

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
	packed, err := pack(s.StateDir, s.FirmwareFiles())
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
	if err := unpack(g.Variables, spec.StateDir, spec.FirmwareFiles()); err != nil {
		return fmt.Errorf("restore the UEFI variables and TPM state of guest %s from the cluster state: %w", name, err)
	}
	return nil
}

// pack returns a compressed tar archive of the named files in dir. It skips files that do not exist.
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

// unpack extracts an archive made by pack into dir. It rejects files that are too large or not listed in names.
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
			return fmt.Errorf("archive entry %.60q with %d bytes is not a valid firmware file of the guest", head.Name,
				head.Size)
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
