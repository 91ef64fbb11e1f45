package firmwarestate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm/firmware"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// shareLimit is how long a start waits for another server to encrypt the saved state for this server's new key.
const shareLimit = 2 * time.Second

// Prepare makes the firmware files of a guest ready for the instance with the given epoch. It keeps files that may be
// newer than the cluster state, and replaces all others. It fails if the guest would start with outdated state. The
// guest must have no process on this host. Call done when the attempt to start the instance has ended, also if Prepare
// has failed.
func (k *Keeper) Prepare(ctx context.Context, name string, epoch uint64, incoming bool) (done func(), err error) {
	g := k.guest(name)
	done = g.begin(ctx)
	for end := time.Now().Add(shareLimit); ; {
		err = g.prepare(epoch, incoming)
		if !errors.Is(err, errNotReader) || time.Now().After(end) || !clock.Pause(ctx, pollInterval) {
			break
		}
	}
	if err != nil {
		err = fmt.Errorf("restore the UEFI variables and TPM state: %w", err)
	}
	return done, err
}

// PrepareAlone is like Prepare for a start without a quorum. The instance gets the files that the previous one left.
func (k *Keeper) PrepareAlone(ctx context.Context, c agent.Claim) (done func()) {
	g := k.guest(c.Guest)
	done = g.begin(ctx)
	g.mu.Lock()
	defer g.mu.Unlock()
	m, err := g.folder.readLabel()
	if err == nil {
		m.Site, m.Epoch, m.Generation, m.Void = c.Site, max(m.Epoch, c.Epoch), m.Generation+1, false
		err = g.folder.writeLabel(m)
	}
	if err != nil {
		k.Log.Warn("cannot write the label of the guest's firmware state", "guest", c.Guest, "error", err)
	}
	return done
}

// begin suspends keep for a start, and waits for the TPM emulator of the previous instance to exit.
func (g *guest) begin(ctx context.Context) (done func()) {
	starting := func(is bool) {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.starting, g.endedAt, g.idle = is, time.Time{}, inputs{}
		g.unsaved.Store(true)
	}
	starting(true)
	for end := time.Now().Add(tpmExitLimit); firmware.TPMRuns(string(g.folder)) && time.Now().Before(end); {
		if !clock.Pause(ctx, 10*time.Millisecond) {
			break
		}
	}
	return func() { starting(false) }
}

func (g *guest) prepare(epoch uint64, incoming bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.k.State()
	m, err := g.readLabel(s)
	if err != nil {
		return err
	}
	g.incoming = 0
	verdict := s.EvaluateFirmware(g.name, m.FirmwareStamp)
	if verdict == replicated.FirmwareOrphaned {
		if err := g.folder.remove(); err != nil {
			return err
		}
		m = label{}
	}
	files, err := firmware.SyncState(string(g.folder))
	if err != nil {
		return err
	}
	content, unreadable := g.k.read(s.Guests[g.name].Firmware)
	next := label{Kept: m.Kept}
	next.FirmwareVersion = s.NextFirmware(g.name, epoch, m.FirmwareStamp)
	switch current := verdict == replicated.FirmwareCurrent && len(files) > 0; {
	case incoming: // the move brings the state, and overwrites the files even if it fails
		if err := g.giveUp(s, m, files); err != nil {
			return err
		}
		if err := g.void(s, m); err != nil {
			return err
		}
		g.incoming = epoch
		return content.Write(string(g.folder))
	case current:
		content = overlay(content, files)
	case unreadable != nil:
		return unreadable
	default:
		if err := g.giveUp(s, m, files); err != nil {
			return err
		}
		next.Kept = content.Digest()
	}
	if content.Digest() != files.Digest() {
		if err := content.Write(string(g.folder)); err != nil {
			return err
		}
	}
	if err := g.folder.writeLabel(next); err != nil { // the files are right, so the guest can start
		g.k.Log.Warn("cannot write the label of the guest's firmware state", "guest", g.name, "error", err)
	}
	return nil
}
