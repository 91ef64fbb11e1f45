package instances

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/storage/diskmark"
	"bumpless/appliance/vm"
)

// checkIncoming returns an error if the named guest cannot move here from host from and run with accelerator accel.
func (h *Host) checkIncoming(ctx context.Context, here Capabilities, name, from, accel string) error {
	here.Accels[name] = accel
	spec, ok := h.Hypervisor.Spec(name)
	if !ok {
		return fmt.Errorf("guest %s is not in the configuration of host %s", name, h.Self)
	}
	if missing, _ := h.Hypervisor.Missing(spec); len(missing) > 0 {
		return fmt.Errorf("host %s cannot run guest %s: %s", h.Self, name, strings.Join(missing, "; "))
	}
	there, err := h.CapabilitiesOf(ctx, from)
	if err != nil {
		return err
	}
	return here.Accepts(spec, there, func() string { return CommonCPU([]vm.CPUs{there.CPUs, here.CPUs}) })
}

// BusError is the error of a destination on which the guest could not reach the station bus.
type BusError struct{ error }

// Accepts returns an error if a guest that runs on the host source cannot continue on the host that c describes.
// cpuAdvice returns the remedy for different CPUs.
func (c Capabilities) Accepts(spec vm.Spec, source Capabilities, cpuAdvice func() string) error {
	version, err := source.Version(spec.Name)
	if err != nil {
		return fmt.Errorf("on the guest's present host, %w", err)
	}
	if err := KeepsCPU(spec, source, c, cpuAdvice); err != nil {
		return err
	}
	if err := bridge.Refusal(source.Bridge, c.Bridge); err != nil {
		return BusError{err}
	}
	return c.CheckIncoming(spec, version)
}

// Capabilities describes what a host's hypervisor supports and what its daemon has measured.
type Capabilities struct {
	vm.Capabilities
	// ResumeLatencyMs is the part of each guest's blackout budget that is reserved for the time from its resume on this
	// host to its first frame.
	ResumeLatencyMs map[string]int `json:"resume_latency_ms,omitempty"`
	// Accels maps each guest to the accelerator of its local instance, or of a new instance if it has none.
	Accels map[string]string `json:"accels,omitempty"`
	// Bridge lists the problems of the bridge to the station bus.
	Bridge []bridge.Problem `json:"bridge,omitempty"`
}

// CapabilitiesTimeout is the timeout for fetching a host's capabilities.
const CapabilitiesTimeout = 5 * time.Second

// CapabilitiesOf returns the capabilities of the named host, which may be this host.
func (h *Host) CapabilitiesOf(ctx context.Context, host string) (a Capabilities, err error) {
	if host == h.Self {
		a, err = h.capabilities(ctx)
		return h.withoutStandbys(a), err
	}
	raw, err := api.PeerCapabilities.Call(ctx, h.Peer(host), api.Nothing{})
	if err != nil {
		return a, err
	}
	if err := json.Unmarshal(raw, &a); err != nil {
		return a, fmt.Errorf("capabilities of host %s: %w", host, err)
	}
	return a, nil
}

func (h *Host) capabilities(ctx context.Context) (Capabilities, error) {
	a, err := h.Hypervisor.Probe(ctx)
	c := Capabilities{Capabilities: a, ResumeLatencyMs: map[string]int{}, Accels: map[string]string{}}
	for name, spec := range h.Hypervisor.AllSpecs() {
		c.ResumeLatencyMs[name], c.Accels[name] = h.ResumeLatencyMs(name), spec.Accel
	}
	if bus, unknown := bridge.Inspect(h.Config.Host(h.Self).BusBridge); unknown != nil {
		h.Log.Warn("cannot inspect the station bus bridge; moves are checked without it", "error", unknown)
	} else {
		c.Bridge = bus.Problems()
	}
	return c, err
}

// Capabilities handles api.PeerCapabilities.
func (h *Host) Capabilities(ctx context.Context) (json.RawMessage, error) {
	a, err := h.capabilities(ctx)
	if err != nil {
		return nil, err
	}
	return json.Marshal(h.withoutStandbys(a))
}

// CheckGuest handles api.PeerCheckGuest.
func (h *Host) CheckGuest(ctx context.Context, r api.CheckGuestRequest) (api.GuestCheck, error) {
	site := h.Config.Current().Site
	if r.Site != "" {
		proposed, err := config.Parse("proposed configuration", []byte(r.Site))
		if err != nil {
			return api.GuestCheck{Missing: []string{err.Error()}}, nil
		}
		site = proposed.On(site.Local())
	}
	self, _ := site.Host(h.Self)
	if r.Definition == "" {
		return api.GuestCheck{Missing: missingBinary(site, self)}, nil
	}
	g, err := site.ParseGuest("definition", []byte(r.Definition), nil)
	if err != nil {
		return api.GuestCheck{Missing: []string{err.Error()}}, nil
	}
	asked := g
	if r.Restored {
		asked = withoutRestoredFiles(g)
	} else if r.DisksPending {
		asked = withPendingDiskFolders(g)
	}
	missing, hasDisks := h.CheckSpec(site, asked)
	if err := site.CheckDiskPaths(g); err != nil {
		missing = append(missing, "disk "+err.Error())
	}
	check, spec := api.GuestCheck{Missing: append([]string{}, missing...), HasDisks: hasDisks}, vm.SpecOf(site, self, g)
	check.Images = h.localImages(site, spec)
	if r.New {
		disks := vm.CheckNewDisks(spec)
		check.DisksInUse, check.DisksWrongFormat, check.DisksModifiedMs = disks.InUse, disks.Format, disks.WrittenMs
	}
	return check, nil
}

// localImages describes the files that this host has at the paths of the guest's local disks.
func (h *Host) localImages(site config.Site, spec vm.Spec) (list []api.LocalImage) {
	w := diskmark.Want{Site: site.Site, Host: h.Self}
	w.Guest.Name = spec.Name
	for _, d := range spec.Disks {
		if !d.Local {
			continue
		}
		image, line := diskmark.In(site).Image(d), api.LocalImage{Path: d.Path}
		found := image.Inspect().Image(site.Site)
		if !found.Changed {
			line.ID, line.Generation, line.Incomplete = found.ID, found.Generation, found.Incomplete
		}
		if line.InTheWay = errorText(image.InTheWay(w)); found.Exists {
			list = append(list, line)
		}
	}
	return list
}

// missingBinary returns a problem if self is a QEMU server that lacks the site's QEMU binary.
func missingBinary(site config.Site, self config.Host) []string {
	if self.Role == config.Server && self.Hypervisor == config.QEMUHypervisor {
		if _, err := exec.LookPath(site.QEMU.Binary); err != nil {
			return []string{"qemu.binary: " + err.Error()}
		}
	}
	return []string{}
}

// withPendingDiskFolders replaces the path of each shared disk that is still to be created from an image with its
// directory, so that the check verifies that the storage is mounted. Local disks only need free space.
func withPendingDiskFolders(g config.Guest) config.Guest {
	g.Disks = slices.Clone(g.Disks)
	for i, d := range g.Disks {
		if d.Image != "" && d.Kind == config.DiskShared {
			g.Disks[i].Path = filepath.Dir(d.Path)
		} else if d.Image != "" && d.ReadOnly() {
			g.Disks[i].Path = os.DevNull // each server creates the directory
		}
	}
	return g
}

// withoutRestoredFiles returns g so that its check needs none of its files. A shared disk still needs its directory,
// which shows that the storage is mounted. The restore itself checks the free space.
func withoutRestoredFiles(g config.Guest) config.Guest {
	if g.Kernel != "" {
		g.Kernel, g.Initrd = os.DevNull, os.DevNull
	}
	g.Disks = slices.Clone(g.Disks)
	for i, d := range g.Disks {
		switch {
		case !filepath.IsAbs(d.Path): // in Ceph
		case d.ReadOnly():
			g.Disks[i].Path = os.DevNull
		case d.Kind == config.DiskShared:
			g.Disks[i].Path = filepath.Dir(d.Path)
		default:
			g.Disks[i].SizeMiB = 0
		}
	}
	return g
}
