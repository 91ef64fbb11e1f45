package instances

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu"
	"bumpless/ha/agent"
)

// hostSettings are the site and host settings that shape a guest's virtual hardware. An instance keeps
// the settings that it was started with; a change applies to the next instance.
type hostSettings struct {
	Accel     string            `json:"accel"`
	BusBridge string            `json:"bus_bridge"`
	Networks  map[string]string `json:"networks"`
	Devices   map[string]string `json:"devices"`
	GuestCPUs []int             `json:"guest_cpus"`
	// Claimed is the guest's definition if the instance is started without a quorum, from the claim that this host has
	// stored. The host's configuration may then lack the guest, or be outdated.
	Claimed string `json:"claimed,omitempty"`
}

func settingsOf(s *config.Snapshot, host string) hostSettings {
	self, _ := s.Host(host) // a host that was removed from the site has no bridges or devices
	return hostSettings{s.QEMU.Accel, self.BusBridge, self.Networks, self.Devices, self.GuestCPUs, ""}
}

// spec returns the virtual hardware of g under these settings. All other settings come from site.
func (hs hostSettings) spec(site config.Site, g config.Guest) vm.Spec {
	site.QEMU.Accel = hs.Accel
	return vm.SpecOf(site,
		config.Host{BusBridge: hs.BusBridge, Networks: hs.Networks, Devices: hs.Devices, GuestCPUs: hs.GuestCPUs}, g)
}

// startedWith records the settings of the instances on this host, by guest. Each entry is also a file in
// the run directory, for the next daemon of this boot.
type startedWith struct {
	mu     sync.Mutex
	guests map[string]started
}

type started struct {
	hostSettings
	// at is when the instance finished starting. A listing of the instances that began earlier may have missed it.
	at time.Duration
}

// starting is the value of started.at while the instance is still being started.
const starting = time.Duration(1<<63 - 1)

func (h *Host) settingsDir() string { return filepath.Join(h.Config.Current().RunDir, "settings") }

// loadSettings reads the settings of the instances that an earlier daemon started.
func (h *Host) loadSettings() {
	h.started.guests = map[string]started{}
	files, _ := os.ReadDir(h.settingsDir()) // it does not exist before the first start
	for _, f := range files {
		var hs hostSettings
		b, err := os.ReadFile(filepath.Join(h.settingsDir(), f.Name()))
		if err == nil {
			err = json.Unmarshal(b, &hs)
		}
		if err != nil {
			h.Log.Warn("cannot read the settings that a guest was started with", "guest", f.Name(), "error", err)
			continue
		}
		h.started.guests[f.Name()] = started{hostSettings: hs}
	}
}

// keepSettings records the current settings for the guest's next instance. Call done when the attempt to start
// it has ended.
func (h *Host) keepSettings(guest string, hs hostSettings) (done func()) {
	h.started.mu.Lock()
	h.started.guests[guest] = started{hs, starting}
	h.publishSpecs()
	h.started.mu.Unlock()
	b, err := json.Marshal(hs)
	if err = errors.Join(err, os.MkdirAll(h.settingsDir(), 0o700)); err == nil {
		err = atomicfile.Write(filepath.Join(h.settingsDir(), guest), b, 0o600)
	}
	if err != nil {
		h.Log.Warn("cannot save the settings that a guest is started with", "guest", guest, "error", err)
	}
	return func() {
		h.started.mu.Lock()
		defer h.started.mu.Unlock()
		h.started.guests[guest] = started{hs, clock.Now()}
	}
}

// releaseSettings forgets the settings of the guests that had no instance when the instances were listed. asked is when
// that listing began.
func (h *Host) releaseSettings(asked time.Duration, instances []agent.Observed) {
	h.started.mu.Lock()
	defer h.started.mu.Unlock()
	for guest, s := range h.started.guests {
		if s.at >= asked || slices.ContainsFunc(instances, func(c agent.Observed) bool { return c.Guest == guest }) {
			continue
		}
		delete(h.started.guests, guest)
		h.publishSpecs()
		if err := os.Remove(filepath.Join(h.settingsDir(), guest)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			h.Log.Warn("cannot remove the settings of a guest that has ended", "guest", guest, "error", err)
		}
	}
}

// FollowConfig passes the current configuration to the hypervisor. Call it before the agent acts on the
// cluster state that contains this configuration.
func (h *Host) FollowConfig() {
	h.started.mu.Lock()
	defer h.started.mu.Unlock()
	h.publishSpecs()
}

// publishSpecs must be called with h.started.mu held.
func (h *Host) publishSpecs() {
	s, specs := h.Config.Current(), map[string]vm.Spec{}
	for _, g := range s.Instances() {
		hs := settingsOf(s, h.Self)
		if kept, exists := h.started.guests[g.Name]; exists {
			hs = kept.hostSettings
		}
		specs[g.Name] = hs.spec(s.Site, g)
	}
	for name, kept := range h.started.guests {
		if kept.Claimed == "" {
			continue
		}
		delete(specs, name) // the start fails if the definition is invalid
		if g, err := s.ParseGuest(name, []byte(kept.Claimed), nil); err == nil {
			spec := kept.spec(s.Site, g)
			spec.Alone = true
			specs[name] = spec
		}
	}
	if q, ok := h.Hypervisor.(*qemu.Runner); ok {
		q.SetProgram(s.QEMU.Binary, s.QEMU.Accel)
	}
	h.Hypervisor.SetSpecs(specs)
}

// settingsInUse returns the current settings, followed by each instance's settings.
func (h *Host) settingsInUse() []hostSettings {
	h.started.mu.Lock()
	defer h.started.mu.Unlock()
	list := []hostSettings{settingsOf(h.Config.Current(), h.Self)}
	for _, s := range h.started.guests {
		list = append(list, s.hostSettings)
	}
	return list
}

// Bridges returns the bridges that are configured for this host now, or were when an instance was started.
func (h *Host) Bridges() (names []string) {
	for _, hs := range h.settingsInUse() {
		names = slices.AppendSeq(append(names, hs.BusBridge), maps.Values(hs.Networks))
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}

// GuestCPUs returns the CPUs that are reserved for guests now, or were when an instance was started.
func (h *Host) GuestCPUs() (cpus []int) {
	for _, hs := range h.settingsInUse() {
		cpus = append(cpus, hs.GuestCPUs...)
	}
	slices.Sort(cpus)
	return slices.Compact(cpus)
}

// OutdatedSettings is the alarm.Source of the instances on a Host whose virtual hardware differs from
// what the current site settings would give them.
type OutdatedSettings struct{ Host *Host }

// Name implements alarm.Source.
func (OutdatedSettings) Name() string { return "guest settings" }

// Read implements alarm.Source.
func (o OutdatedSettings) Read(context.Context) (alarms []api.Alarm, _ error) {
	for _, name := range o.Host.outdated() {
		if o.Host.Loop.State().Standbys[name].To == o.Host.Self {
			continue // the standby is built again; see StandbyCheck
		}
		alarms = append(alarms, api.NewAlarm(api.AlarmGuestOldSettings, api.Subject{Guest: name}, fmt.Sprintf(
			"guest %s still runs with the accelerator, bridges, devices or CPUs that it was started with: "+
				"run `bumpless guest restart %s`",
			name, name)))
	}
	return alarms, nil
}

// outdated returns the guests whose instance on this host would be different with the current settings.
func (h *Host) outdated() (guests []string) {
	h.started.mu.Lock()
	defer h.started.mu.Unlock()
	s := h.Config.Current()
	for _, g := range s.Instances() {
		kept, exists := h.started.guests[g.Name]
		if exists && !reflect.DeepEqual(kept.spec(s.Site, g), settingsOf(s, h.Self).spec(s.Site, g)) {
			guests = append(guests, g.Name)
		}
	}
	return guests
}
