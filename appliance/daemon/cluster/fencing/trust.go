package fencing

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"bumpless/appliance/config"
	"bumpless/appliance/host/atomicfile"
	"bumpless/watchdog/fence"
)

// trust is what this host has learned about a fence device. A wrong address in the configuration would make the
// device's readings describe another machine, and a faulty device may read "off" at any time. The value is saved in
// the state directory, because a daemon that starts while the device's host is off cannot learn it again.
type trust struct {
	Settings config.Fence `json:"settings"` // the settings under which the rest was learned
	// Agrees is true if the device has read "on" while its host answered, and has not read "off" for a running host
	// since.
	Agrees bool `json:"agrees"`
	// Server is the identity that the host has reported, and Device is the identity that the device has reported.
	Server fence.Identity `json:"server"`
	Device fence.Identity `json:"device"`
}

// matched reports whether the device is known to belong to its host.
func (t trust) matched() bool {
	same, known := t.Device.Matches(t.Server)
	return known && same
}

// foreign reports whether the device is known to belong to another machine.
func (t trust) foreign() bool {
	same, known := t.Device.Matches(t.Server)
	return known && !same
}

// flaw returns the reason why the device's readings prove nothing, or "".
func (t trust) flaw() string {
	switch {
	case t.foreign():
		return fmt.Sprintf("the device belongs to another machine: it reports the UUID %q and the serial number %q, "+
			"but the host has %q and %q; correct its address", t.Device.UUID, t.Device.Serial, t.Server.UUID,
			t.Server.Serial)
	case !t.Agrees:
		return "the device has read \"off\" for a running host, or has not read \"on\" yet while the host was " +
			"reachable; if this persists, it may belong to another machine"
	}
	return ""
}

func (d *fenceDevice) trusted() trust {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.trust
}

func (d *fenceDevice) verified() bool { return d.trusted().flaw() == "" }

func trustFile(stateDir, host string) string { return filepath.Join(stateDir, "fence-"+host+".json") }

// loadTrust returns what a previous daemon has learned about the host's device under its current settings.
func (fs *Fences) loadTrust(stateDir string, h config.Host) trust {
	var t trust
	b, err := os.ReadFile(trustFile(stateDir, h.Name))
	if err == nil {
		err = json.Unmarshal(b, &t)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		fs.Log.Warn("cannot read what is known about a fence device; it is verified again", "host", h.Name, "error", err)
	}
	if err != nil || t.Settings != h.Fence {
		return trust{Settings: h.Fence}
	}
	return t
}

// learn applies a change to what is known about the device, and saves the result if it differs.
func (fs *Fences) learn(d *fenceDevice, change func(*trust)) {
	d.saving.Lock()
	defer d.saving.Unlock()
	d.mu.Lock()
	before := d.trust
	change(&d.trust)
	t := d.trust
	d.mu.Unlock()
	if t == before && !d.unsaved {
		return
	}
	path := trustFile(fs.Config.Current().StateDir, d.host.Name)
	b, err := json.Marshal(t)
	if err == nil {
		err = atomicfile.Write(path, b, 0o600)
	}
	if d.unsaved = err != nil; d.unsaved {
		// The old file may vouch for a device that has failed since.
		fs.Log.Warn("cannot save what is known about a fence device", "host", d.host.Name, "error",
			errors.Join(err, os.Remove(path)))
	}
}

// verify compares the device with its host, right after the device has read power. It reports whether the host
// answered.
func (fs *Fences) verify(ctx context.Context, d *fenceDevice, power fence.Power) bool {
	ctx, cancel := context.WithTimeout(ctx, readPowerTimeout)
	defer cancel()
	m, err := fs.Identify(ctx, d.host.Name)
	if err != nil {
		return false
	}
	switch power {
	case fence.Off:
		fs.learn(d, func(t *trust) { t.Agrees = false })
	case fence.On:
		id, err := d.device.Identity(ctx)
		if err != nil {
			fs.Log.Warn("cannot read which machine a fence device belongs to", "host", d.host.Name, "error", err)
			break
		}
		fs.learn(d, func(t *trust) { t.Agrees, t.Server, t.Device = true, fence.NewIdentity(m.UUID, m.Serial), id })
	}
	return true
}

// stillMatches returns an error unless the configured address still leads to the device that was matched to the
// host. The address may have passed to another BMC since the last poll.
func (fs *Fences) stillMatches(ctx context.Context, d *fenceDevice) error {
	if !d.trusted().matched() {
		return nil
	}
	id, err := d.device.Identity(ctx)
	if err != nil {
		return fmt.Errorf("read which machine the device belongs to: %w", err)
	}
	if same, known := id.Matches(d.trusted().Server); known && !same {
		fs.learn(d, func(t *trust) { t.Device = id })
		return errors.New(d.trusted().flaw())
	}
	return nil
}
