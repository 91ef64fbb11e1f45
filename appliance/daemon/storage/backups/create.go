package backups

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/host/sparse"
	"bumpless/appliance/storage/backup"
	"bumpless/ha/replicated"
)

// guestInfo is the content of a guest's backup.InfoFile.
type guestInfo struct {
	Host    string `json:"host"`    // the host that had the data
	Running bool   `json:"running"` // whether the guest was meant to run
	AtMs    int64  `json:"at_ms"`   // the instant of the disks' content, since 1970
}

// logInfo is the content of backup.LogFile.
type logInfo struct {
	Lineage replicated.Lineage `json:"lineage"`
	Epoch   uint64             `json:"epoch"` // see replicated.State.HighestEpoch
}

// settleTimeout is how long a backup waits until a guest has been moved, and its partner is able to trip.
const settleTimeout = 15 * time.Second

// create handles api.CreateBackup.
func (s *Service) create(ctx context.Context, by api.Caller, r api.BackupRequest, send func(api.Progress)) error {
	run := (*operation).createSite
	if r.Copy = api.FromBackup; r.Guest != "" {
		r.Copy, run = api.FromLocal, (*operation).createLocal
	}
	return s.handler(evidence.Backup, run)(ctx, by, r, send)
}

// createSite backs up the site. A guest that cannot be read fails the operation, but the backup of the rest is kept.
func (o *operation) createSite(ctx context.Context) error {
	settings := o.Config.Current().Backup
	if len(settings.PublicKeys) == 0 {
		return api.Refusef("missing-prerequisite",
			"the site has no key for backups: run `bumpless backup keygen FILE`, "+
				"and add its output with `bumpless config edit`")
	}
	state, err := o.Cluster.StateForRequest(ctx)
	if err != nil {
		return errors.New(err.Error()) // a backup that a lost quorum prevents has failed
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(state.Guests)), func(name string) bool {
		return slices.Contains(settings.Exclude, name)
	})
	if o.DryRun {
		o.step("would back up configuration revision %d and the records to %s", state.Config.Revision, o.facts.Target)
		for _, name := range names {
			o.step("would read guest %s on host %s", name, o.dataHost(state.Guests[name]))
		}
		_, err := backup.IDs(o.store)
		return err
	}
	w, err := backup.Begin(o.store, o.trust, o.Self, settings.PublicKeys)
	if err != nil {
		return err
	}
	defer w.Close()
	defer func() { o.facts.StoredBytes = w.NewBytes }()
	if err := o.addSite(w, state); err != nil {
		return err
	}
	var guests, lacks []string
	var failures []error
	for _, name := range names {
		err := o.addGuest(ctx, w, name)
		if ctx.Err() != nil || errors.As(err, new(storeError)) {
			return cmp.Or(ctx.Err(), err)
		}
		if err != nil {
			o.step("guest %s is not backed up: %v", name, err)
			lacks, failures = append(lacks, name), append(failures, fmt.Errorf("the backup lacks guest %s: %v",
				name, err))
			continue
		}
		guests = append(guests, name)
	}
	if err := o.commit(w, guests, lacks); err != nil {
		return err
	}
	if o.Lent != "" {
		settings.Keep = 0 // the setting is for the site's target
	}
	deleted, err := w.Prune(settings.Keep)
	if len(deleted) > 0 {
		o.step("deleted %s: %s", api.Count(len(deleted), "old backup"), strings.Join(deleted, ", "))
	}
	if err != nil {
		failures = append(failures, fmt.Errorf("the backup is written, but old data cannot be deleted: %w", err))
	}
	return errors.Join(failures...)
}

// commit completes a backup. guests and lacks are as in backup.Index.
func (o *operation) commit(w *backup.Writer, guests, lacks []string) error {
	if o.Recorder.Signer == nil {
		return errors.New("this host has no key to sign a backup with")
	}
	b, err := w.Commit(o.Recorder.Signer, guests, lacks)
	if err != nil {
		return err
	}
	o.found(b)
	o.facts.Guests, o.facts.StoredBytes = guests, w.NewBytes
	o.step("wrote %s: %s, of which %s are new", api.NewCopyName(o.Copy.Kind(), b.ID), size(b.Bytes()), size(w.NewBytes))
	return nil
}

// storeError is an error of the target, which ends a backup.
type storeError struct{ error }

// found notes the backup that the operation is about.
func (o *operation) found(b *backup.Backup) {
	o.facts.ID, o.facts.Index = b.ID, b.Envelope.Digest()
	o.record.Text = fmt.Sprintf("%s %s, %s", o.record.Kind, b.ID, o.facts.Target)
}

// addSite adds the files that belong to no guest.
func (o *operation) addSite(w *backup.Writer, state replicated.State) error {
	site, err := o.Newest(state)
	if err != nil {
		return err
	}
	ca, err := os.ReadFile(o.CAFile)
	if err != nil {
		return err
	}
	revocations, err := json.Marshal(append([]replicated.Revocation{}, state.Revocations...))
	if err != nil {
		return err
	}
	var records bytes.Buffer
	count := 0
	for _, r := range o.Recorder.Store.List() {
		e, err := o.Recorder.Store.Get(r.ID)
		if errors.Is(err, os.ErrNotExist) {
			continue // the store has just deleted this record to make room
		}
		if err := errors.Join(err, json.NewEncoder(&records).Encode(e)); err != nil {
			return err
		}
		count++
	}
	log, err := json.Marshal(logInfo{state.Site.Lineage, state.HighestEpoch()})
	if err != nil {
		return err
	}
	revision := site.Revision
	site.Revision = 0
	empty := site.WithoutGuests()
	empty.Drills, empty.Backup.IntervalHours = nil, 0
	for name, content := range map[string][]byte{
		backup.SiteFile:        site.YAML(),
		backup.InstallFile:     empty.YAML(),
		backup.CAFile:          ca,
		backup.RevocationsFile: revocations,
		backup.LogFile:         log,
		backup.RecordsFile:     records.Bytes(),
	} {
		if err := w.AddBytes(name, content); err != nil {
			return err
		}
	}
	o.step("stored configuration revision %d, %s, %s and %s", revision, api.Count(len(site.Users), "user"),
		api.Count(len(state.Revocations), "revocation"), api.Count(count, "record"))
	return nil
}

// dataHost returns the host that has the guest's current data.
func (s *Service) dataHost(g replicated.Guest) string {
	if _, runs := g.MayRun[g.Owner]; runs {
		return g.Owner
	}
	if g.LocalDisk {
		return cmp.Or(g.DiskHost, s.Self)
	}
	return s.Self
}

// readable returns the guest's state, or a refusal if the guest may not be read now. Freezing its file systems and
// inserting the filter make the guest's disk requests wait, so a backup counts as a brief interruption.
func (o *operation) readable(ctx context.Context, name string) (replicated.Guest, error) {
	state, err := o.Cluster.StateForRequest(ctx)
	g, known := state.Guests[name]
	_, moving := state.Moves[name]
	switch reason := o.Unprotected(name); {
	case err != nil:
	case !known:
		err = api.Refusef(replicated.NotFound, "%s", replicated.UnknownGuest(name).Text)
	case moving:
		err = api.Refusef(replicated.Moving, "guest %s is being moved: try again when the move has ended", name)
	case g.RestoreHost != "":
		err = api.Refusef(replicated.Busy, "the restore of guest %s has not finished: wait for it or repeat it", name)
	case reason == "":
	case !o.Force:
		err = api.Refusef(replicated.PartnerDown, "cannot back up %s: %s; an ENGINEER may pass --force", name, reason)
	default:
		o.record.Override = &evidence.Override{By: o.record.RequestedBy, Text: reason}
	}
	return g, err
}

// settled waits until the guest is readable, and returns its state.
func (o *operation) settled(ctx context.Context, name string) (replicated.Guest, error) {
	for end := time.Now().Add(settleTimeout); ; {
		if g, err := o.readable(ctx, name); err == nil || time.Now().After(end) || !clock.Pause(ctx, time.Second/4) {
			return g, err
		}
	}
}

func (o *operation) addGuest(ctx context.Context, w *backup.Writer, name string) error {
	g, err := o.settled(ctx, name)
	if err != nil {
		return err
	}
	info := guestInfo{Host: o.dataHost(g), Running: g.WantRunning, AtMs: time.Now().UnixMilli()}
	firmware, err := o.Firmware(name)
	if err != nil {
		return err
	}
	before := o.facts.ReadBytes
	files, err := o.receiveGuest(ctx, w, info.Host, api.ReadGuestRequest{
		Guest: name, Definition: g.Runs(), Freeze: o.Copy == api.FromLocal,
	})
	if errors.As(err, new(storeError)) {
		return err
	} else if err != nil {
		return fmt.Errorf("host %s: %w", info.Host, err)
	}
	w.Add(files...)
	about, err := json.Marshal(info)
	if err := errors.Join(err, w.AddBytes(backup.GuestFile(name, backup.InfoFile), about),
		w.AddBytes(backup.GuestFile(name, backup.DefinitionFile), []byte(g.Runs())),
		w.AddBytes(backup.GuestFile(name, backup.FirmwareFile), firmware)); err != nil {
		return storeError{err}
	}
	o.step("read guest %s on host %s: %s with %s of data", name, info.Host, api.Count(len(files), "file"),
		size(o.facts.ReadBytes-before))
	return nil
}

// receiveGuest stores the chunks of a guest's files, and returns the files.
func (o *operation) receiveGuest(
	ctx context.Context, w *backup.Writer, host string, r api.ReadGuestRequest,
) (files []backup.File, err error) {
	g, err := o.Config.Current().ParseGuest(r.Guest, []byte(r.Definition), nil)
	if err != nil {
		return nil, err
	}
	conn, err := openStream(ctx, o.Service, host, api.PeerReadGuest, r)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	idle := time.AfterFunc(sparse.IdleTimeout, func() { conn.Close() })
	defer idle.Stop()
	for _, i := range itemsOf(g) {
		file := backup.File{Name: backup.GuestFile(r.Guest, i.name)}
		if file.Bytes, err = conn.ReceiveNumber(); err != nil {
			return nil, err
		}
		if err := conn.ReceiveChunks(file.Bytes, func(offset int64, chunk []byte) error {
			idle.Reset(sparse.IdleTimeout)
			if err := w.Put(&file, offset, chunk); err != nil {
				return storeError{err}
			}
			o.read(ctx, int64(len(chunk)))
			o.progress("read "+file.Name, offset, file.Bytes)
			return nil
		}); err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	note, err := conn.ReceiveResult()
	if note != "" {
		o.step("guest %s: %s", r.Guest, note)
	}
	return files, err
}
