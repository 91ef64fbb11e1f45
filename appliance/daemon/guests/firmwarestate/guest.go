package firmwarestate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm/firmware"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// The saves of a running guest are paced, so that a guest cannot flood the Raft log: after a burst of burstBytes, they
// get paceBytes per second. A boot of OVMF needs a fraction of the burst.
const (
	burstBytes = 2 << 20
	paceBytes  = 32 << 10
	// minSaveBytes is the least that one save counts for.
	minSaveBytes = 8 << 10
)

// tpmExitLimit is how long the TPM emulator may take to exit after its QEMU. It may write its state until then.
const tpmExitLimit = 2 * time.Second

var (
	errPaced    = errors.New("the guest changes them too often")
	errNoQuorum = errors.New("the host has no quorum")
)

// guest is what a Keeper knows about the firmware files of one guest.
type guest struct {
	k      *Keeper
	name   string
	folder folder
	busy   atomic.Bool // keep is running
	failed bool        // the last call of keep has failed
	// unsaved is true from the start of an instance until its last state is saved, or cannot be saved.
	unsaved atomic.Bool

	mu       sync.Mutex // guards the files and the fields below; it is never held during a proposal
	starting bool       // an instance is being started
	incoming uint64     // the epoch of the last instance, if that is the destination of a move
	endedAt  time.Time  // when the last instance was first seen to have ended, or zero
	idle     inputs     // the inputs for which nothing was left to do
	paidAt   time.Time  // when the saves so far are paid for at paceBytes per second

	compared    string     // the stamp of the files at the last comparison
	comparisons clock.Pace // limits the comparisons that a running guest causes
}

// inputs holds all that plan depends on, apart from the label.
type inputs struct {
	stamp        string
	index        uint64
	runs, ended  bool
	knowsCluster bool
}

// keep saves, sets aside or deletes the guest's files as the cluster state requires, and updates the guest's alarm.
func (g *guest) keep(ctx context.Context) error {
	was := g.unsaved.Load()
	save, err := g.plan()
	if save != nil {
		if err = g.k.Submit(ctx, replicated.Command{SaveFirmware: save}); err == nil && save.Final {
			_, err = g.plan() // the report that the guest has stopped waits for this
		}
	}
	if was && !g.unsaved.Load() {
		g.k.Saved(ctx)
	}
	var alarms []api.Alarm
	if err != nil {
		alarms = append(alarms, api.NewAlarm(api.AlarmFirmwareUnsaved, api.Subject{Host: g.k.Self, Guest: g.name},
			fmt.Sprintf("host %s cannot save the UEFI variables and TPM state of guest %s: %v", g.k.Self, g.name, err)))
	}
	if err != nil || g.failed {
		g.k.Alarms.Set("firmware/"+g.name, alarms...)
	}
	g.failed = err != nil
	return err
}

// plan does the local part of keep, and returns the save to propose, if any.
func (g *guest) plan() (*replicated.SaveFirmware, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.starting {
		return nil, nil
	}
	summary, s := g.k.Summary(), g.k.State()
	state := s.Guests[g.name]
	stamp, settled := g.folder.stamp()
	in := inputs{stamp: stamp, index: s.Index, ended: g.ended(summary), knowsCluster: summary.CaughtUp}
	in.runs = state.Owner == g.k.Self && slices.ContainsFunc(summary.Instances, func(c agent.Observed) bool {
		return c.Guest == g.name && c.Epoch == state.Instance
	})
	if in.runs {
		g.unsaved.Store(true)
	}
	if in == g.idle && settled {
		return nil, nil
	}
	// A guest that rewrites its files without changing them causes no save, but each comparison syncs the files.
	if in.runs && stamp != g.compared && g.comparisons.Take() > 0 {
		return nil, errPaced
	}
	g.compared = stamp
	save, err := g.compare(s, in)
	if in.ended && in.knowsCluster && save == nil {
		g.unsaved.Store(false) // also after an error, which waiting would not cure
	}
	if g.idle = (inputs{}); save == nil && err == nil && settled {
		g.idle = in
	}
	return save, err
}

// ended reports whether no process can change the files any more.
func (g *guest) ended(summary agent.Summary) bool {
	if !summary.Listed || slices.ContainsFunc(summary.Instances, func(c agent.Observed) bool {
		return c.Guest == g.name
	}) {
		return false
	}
	if g.endedAt.IsZero() { // the summary may be older than the last start
		if alive, err := g.k.Alive(); err != nil || slices.Contains(alive, g.name) {
			return false
		}
		g.endedAt = time.Now()
	}
	return time.Since(g.endedAt) > tpmExitLimit || !firmware.TPMRuns(string(g.folder))
}

// readLabel returns the label of the files. It first makes the label valid if a move has filled the files. A later
// daemon must not do that, because a power cut may have dropped what the move wrote.
func (g *guest) readLabel(s replicated.State) (label, error) {
	m, err := g.folder.readLabel()
	arrived := func(move replicated.Move) bool {
		return move.Guest == g.name && move.Epoch == g.incoming && move.Outcome == plan.Moved
	}
	if err != nil || !m.Void || g.incoming == 0 || !slices.ContainsFunc(s.PastMoves, arrived) {
		return m, err
	}
	if _, err := firmware.SyncState(string(g.folder)); err != nil {
		return m, err
	}
	m.FirmwareStamp = replicated.FirmwareStamp{FirmwareVersion: s.NextFirmware(g.name, g.incoming, m.FirmwareStamp)}
	if err = g.folder.writeLabel(m); err == nil {
		g.incoming = 0
	}
	return m, err
}

// compare compares the files with the cluster state s, and acts on the difference.
func (g *guest) compare(s replicated.State, in inputs) (*replicated.SaveFirmware, error) {
	m, err := g.readLabel(s)
	if err != nil {
		return nil, err
	}
	verdict := s.EvaluateFirmware(g.name, m.FirmwareStamp)
	if verdict == replicated.FirmwareOrphaned && in.ended {
		g.k.Log.Info("deleting the UEFI variables and TPM state of a removed guest", "guest", g.name)
		return nil, g.folder.remove()
	}
	files, err := firmware.SyncState(string(g.folder))
	if err != nil {
		return nil, err
	}
	if !in.knowsCluster {
		if m.Birth != 0 && !m.Void && files.Digest() != m.Kept && !in.ended {
			return nil, errNoQuorum
		}
		return nil, nil
	}
	state, known := s.Guests[g.name]
	switch {
	case !known, m.Birth == 0 && len(files) == 0 && !in.runs:
		return nil, nil
	case in.runs || verdict == replicated.FirmwareCurrent:
		return g.save(s, state, m, files, in)
	case in.ended:
		return nil, g.giveUp(s, m, files)
	}
	return nil, nil
}

// save returns the command that saves the current files, or nil if the cluster state needs or accepts none.
func (g *guest) save(
	s replicated.State, state replicated.Guest, m label, files firmware.State, in inputs,
) (*replicated.SaveFirmware, error) {
	saved := state.Firmware
	content, unreadable := g.k.read(saved)
	merged := overlay(content, files) // a file that has vanished is no reason to drop its saved content
	equal := unreadable == nil && merged.Digest() == content.Digest()
	// An instance that runs saves at least once, which supersedes the files of earlier instances on all hosts.
	begins := in.runs && (saved.Site != s.Site.ID || saved.Epoch != state.Instance || saved.Final)
	current := s.EvaluateFirmware(g.name, m.FirmwareStamp) == replicated.FirmwareCurrent
	if equal && !begins && (m.Kept != files.Digest() || !current) {
		if m.Kept = files.Digest(); !current { // the label was lost, or could not be written
			m.FirmwareStamp = replicated.FirmwareStamp{FirmwareVersion: saved.FirmwareVersion}
		}
		if err := g.folder.writeLabel(m); err != nil {
			return nil, err
		}
	}
	ends := in.ended && saved.Host == g.k.Self && !saved.Final
	newest := state.Owner == g.k.Self || state.Owner == "" && m.Site == s.Site.ID && m.Epoch == state.Instance
	if equal && !begins && !ends || !newest || unreadable != nil && len(files) == 0 {
		return nil, nil
	}
	c := replicated.SaveFirmware{Guest: g.name, Final: in.ended}
	packed, err := merged.Pack()
	if err == nil {
		c.SealedFirmware, err = Seal(s, packed)
	}
	switch {
	case err != nil:
		return nil, err
	case len(c.Content) > replicated.MaxFirmwareBytes:
		return nil, fmt.Errorf("they have %d KiB when compressed, and the limit is %d KiB", len(c.Content)>>10,
			replicated.MaxFirmwareBytes>>10)
	case !c.Final && !g.pay(len(c.Content)):
		return nil, errPaced
	}
	c.FirmwareVersion = s.NextFirmware(g.name, state.Instance, m.FirmwareStamp)
	m.FirmwareStamp = replicated.FirmwareStamp{FirmwareVersion: c.FirmwareVersion}
	if err := g.folder.writeLabel(m); err != nil {
		// The save is still worth more than the label: with an old label, the next start restores this state.
		g.k.Log.Warn("cannot write the label of the guest's firmware state", "guest", g.name, "error", err)
	}
	return &c, nil
}

// overlay returns the files of both states. If both have a file, it takes the file from top.
func overlay(base, top firmware.State) firmware.State {
	all := firmware.State{}
	maps.Copy(all, base)
	maps.Copy(all, top)
	return all
}

// pay reports whether a save of the given size is within the pace, and counts it if so.
func (g *guest) pay(bytes int) bool {
	now := time.Now()
	if g.paidAt.Before(now) {
		g.paidAt = now
	}
	if g.paidAt.Sub(now) > burstBytes/paceBytes*time.Second {
		return false
	}
	g.paidAt = g.paidAt.Add(time.Duration(max(bytes, minSaveBytes)) * time.Second / paceBytes)
	return true
}

// giveUp sets superseded files aside and raises an alarm, if they have changes that the guest no longer has.
func (g *guest) giveUp(s replicated.State, m label, files firmware.State) error {
	saved := s.Guests[g.name].Firmware
	sameLog := m.Birth == saved.Birth && (m.Site == s.Site.ID || m.Site == saved.Site)
	if len(files) == 0 || m.Void || sameLog && files.Digest() == m.Kept {
		return nil
	}
	content, unreadable := g.k.read(saved)
	movedAway := slices.ContainsFunc(s.PastMoves, func(move replicated.Move) bool { // and took its state along
		return move.Guest == g.name && move.From == g.k.Self && move.Outcome == plan.Moved &&
			move.Epoch > m.Epoch
	})
	equal := unreadable == nil && overlay(content, files).Digest() == content.Digest()
	if sameLog && (movedAway || equal) {
		m.Kept = files.Digest()
		return g.folder.writeLabel(m)
	}
	if !equal {
		name, err := g.folder.setAside(files)
		if err != nil {
			return err
		}
		g.k.Alarms.Latch(api.NewAlarm(api.AlarmFirmwareSetAside, api.Subject{Host: g.k.Self, Guest: g.name},
			fmt.Sprintf("guest %s continues without UEFI variables or TPM state that only host %s had; "+
				"they are set aside as %s", g.name, g.k.Self, name)))
	}
	return g.void(s, m)
}

// void marks the files as belonging to the guest, but not to be used. m is their present label.
func (g *guest) void(s replicated.State, m label) error {
	version := s.NextFirmware(g.name, m.Epoch, m.FirmwareStamp)
	return g.folder.writeLabel(label{FirmwareStamp: replicated.FirmwareStamp{FirmwareVersion: version, Void: true}})
}
