package backups

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/sparse"
	"bumpless/appliance/storage/backup"
	"bumpless/appliance/vm/firmware"
	haplan "bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// plan is the decoded content of a backup, without the guests' files.
type plan struct {
	backup *backup.Backup
	reader *backup.Reader
	guests []savedGuest
	site   config.Site // from the backup if wholeSite is true, and otherwise the present configuration
	// The following fields are set only for the whole site.
	wholeSite   bool
	log         logInfo
	revocations []replicated.Revocation
	records     []evidence.Envelope
}

// savedGuest is a guest in a backup.
type savedGuest struct {
	config.Guest
	info     guestInfo
	firmware []byte
	host     string // the server that gets its disks
	diskHost string // the server that had its local disks when host was chosen, or ""
}

// plan reads and checks the small files of the requested backup.
func (o *operation) plan(ctx context.Context) (*plan, error) {
	key, err := backup.ParseKey(o.Key)
	switch {
	case o.Copy.Kind() == api.FromLocal: // it needs no key
	case o.Key == "":
		return nil, api.Refusef(replicated.Malformed,
			"a backup of the site needs its private key: pass --backup-key FILE")
	case err != nil:
		return nil, api.Refusef(replicated.Malformed, "%v", err)
	}
	state, err := o.Cluster.StateForRequest(ctx)
	if err != nil {
		return nil, err
	}
	p := &plan{site: o.Config.Current().Site}
	if p.backup, err = o.find(ctx); err != nil {
		return nil, err
	}
	if p.reader, err = p.backup.Decrypt(key); err != nil {
		return nil, err
	}
	names := []string{o.Guest}
	if o.Guest == "" {
		names, p.wholeSite = p.backup.Guests, true
		if err := o.readSite(ctx, p); err != nil {
			return nil, err
		}
	} else if !slices.Contains(p.backup.Guests, o.Guest) {
		return nil, api.Refusef(replicated.NotFound,
			"backup %s has no guest %.80q: see `bumpless backup list`", p.backup.ID, o.Guest)
	}
	for _, name := range names {
		g, err := p.readGuest(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("guest %s: %w", name, err)
		}
		g.host, g.diskHost = o.Self, state.Guests[name].DiskHost
		for _, host := range []string{g.diskHost, g.PreferredHost, g.info.Host} {
			if slices.Contains(p.site.Servers(), host) && o.Cluster.Reachable(ctx, host) {
				g.host = host
				break
			}
		}
		p.guests = append(p.guests, g)
	}
	return p, nil
}

// readSite reads the files that belong to no guest. The configuration keeps the hosts of the present site, because
// their hardware may be new, and its accounts.
func (o *operation) readSite(ctx context.Context, p *plan) error {
	text, err := p.reader.ReadAll(ctx, backup.SiteFile)
	if err != nil {
		return err
	}
	saved, err := config.Parse(backup.SiteFile, text)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(saved.Hosts, p.site.Hosts) {
		o.step("the section hosts differs from the backup, and stays as it is")
	}
	saved.Hosts = p.site.Hosts
	for _, u := range p.site.Users { // otherwise the restore would end the login of the user who runs it
		saved.Users = append(slices.DeleteFunc(saved.Users, func(old config.User) bool { return old.Name == u.Name }), u)
	}
	saved.StateDir, saved.RunDir, saved.PKIDir = p.site.StateDir, p.site.RunDir, p.site.PKIDir
	if p.site, err = config.Parse("the restored configuration", saved.YAML()); err != nil {
		return config.WithoutPositions(err)
	}
	if text, err = p.reader.ReadAll(ctx, backup.RevocationsFile); err == nil {
		err = json.Unmarshal(text, &p.revocations)
	}
	if err != nil {
		return err
	}
	if text, err = p.reader.ReadAll(ctx, backup.LogFile); err == nil {
		err = json.Unmarshal(text, &p.log)
	}
	if err != nil {
		return err
	}
	if text, err = p.reader.ReadAll(ctx, backup.RecordsFile); err != nil {
		return err
	}
	for line := range bytes.Lines(text) {
		var e evidence.Envelope
		if err := json.Unmarshal(line, &e); err != nil {
			return fmt.Errorf("%s: %w", backup.RecordsFile, err)
		}
		p.records = append(p.records, e)
	}
	o.step("decrypted a valid configuration, %s, %s and %s", api.Count(len(p.site.Users), "user"),
		api.Count(len(p.revocations), "revocation"), api.Count(len(p.records), "record"))
	return nil
}

func (p *plan) readGuest(ctx context.Context, name string) (g savedGuest, err error) {
	text, err := p.reader.ReadAll(ctx, backup.GuestFile(name, backup.DefinitionFile))
	if err != nil {
		return g, err
	}
	if g.Guest, err = p.site.ParseGuest(backup.DefinitionFile, text, p.site.Guests); err != nil {
		return g, err
	}
	if text, err = p.reader.ReadAll(ctx, backup.GuestFile(name, backup.InfoFile)); err == nil {
		err = json.Unmarshal(text, &g.info)
	}
	if err != nil {
		return g, err
	}
	g.firmware, err = p.reader.ReadAll(ctx, backup.GuestFile(name, backup.FirmwareFile))
	if err == nil && len(g.firmware) > 0 {
		_, err = firmware.Unpack(g.firmware, firmware.Files(firmware.UEFI, true))
	}
	return g, err
}

// stagedFile is a scratch file that a host is ready to put in its place.
type stagedFile struct {
	conn       sparse.Stream
	host, path string
}

// stage writes a guest's file to a scratch file on a host, which checks it. It returns nil if there is nothing to put
// in its place.
func (o *operation) stage(
	ctx context.Context, p *plan, g savedGuest, i item, host string, drill bool,
) (*stagedFile, error) {
	file, ok := p.reader.File(backup.GuestFile(g.Name, i.name))
	if !ok {
		return nil, fmt.Errorf("%w: it lacks %s of guest %s", backup.ErrDamaged, i.name, g.Name)
	}
	r := api.RestoreFileRequest{Guest: g.Name, Path: i.path, Bytes: file.Bytes, Digest: file.Digest(), Drill: drill}
	if i.disk >= 0 {
		r.Format = g.Disks[i.disk].Format
	}
	r.Keep = !o.All && i.disk < 0 && slices.ContainsFunc(p.site.Guests, func(other config.Guest) bool {
		uses := slices.ContainsFunc(itemsOf(other), func(x item) bool { return x.path == i.path })
		return uses && other.Name != g.Name
	})
	conn, err := openStream(ctx, o.Service, host, api.PeerRestoreFile, r)
	if err != nil {
		return nil, fmt.Errorf("%s on host %s: %v", i.path, host, err)
	}
	answer, err := conn.ReceiveNumber()
	wanted, note := answer > 0, ""
	if wanted {
		if err = o.readFile(ctx, p, file, conn.SendChunk); err == nil {
			_, err = conn.Confirm()
		}
	} else if err == nil {
		note, err = conn.ReceiveResult()
	}
	if err != nil || !wanted || drill {
		conn.Close()
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s on host %s: %w", i.path, host, err)
	case wanted:
		o.step("wrote %s (%s) to a scratch file on host %s, and read it back unchanged", file.Name,
			size(file.Bytes), host)
	case note != "":
		o.step("%s on host %s: %s", i.path, host, note)
	}
	if !wanted || drill {
		return nil, nil
	}
	return &stagedFile{conn, host, i.path}, nil
}

func (o *operation) readFile(ctx context.Context, p *plan, f backup.File, write sparse.Visitor) error {
	return p.reader.Read(ctx, f, func(offset int64, chunk []byte) error {
		o.read(ctx, int64(len(chunk)))
		o.progress("restore "+f.Name, offset, f.Bytes)
		return write(offset, chunk)
	})
}

// restore handles api.Restore.
func (s *Service) restore(ctx context.Context, by api.Caller, r api.BackupRequest, send func(api.Progress)) error {
	switch kind := r.Copy.Kind(); {
	case r.All == (r.Guest != ""):
		return api.Refusef(replicated.Malformed, "name one guest, or pass --all")
	case r.Disk != "" && kind != api.FromImage:
		return api.Refusef(replicated.Malformed, "--disk is only for an uploaded image")
	case r.All:
		return s.handler(evidence.SiteRestore, (*operation).restoreBackup)(ctx, by, r, send)
	case kind == api.FromBackup, kind == api.FromLocal:
		return s.handler(evidence.Restore, (*operation).restoreBackup)(ctx, by, r, send)
	}
	return s.Disks.Restore(ctx, by, r, send)
}

// restoreBackup restores one guest or the whole site. If it fails or is cancelled before it has replaced a file, it
// starts the guests again that it has stopped. After that it cannot be cancelled, and a failure raises an alarm.
func (o *operation) restoreBackup(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx) // closes the streams, which deletes the scratch files
	defer cancel()
	p, err := o.plan(ctx)
	if err == nil {
		err = o.checkRestore(ctx, p)
	}
	var staged []*stagedFile
	if err == nil {
		staged, err = o.stageAll(ctx, p)
	}
	if err == nil && !o.DryRun { // the site may have changed during a long transfer
		err = o.checkRestore(ctx, p)
	}
	if _, refused := err.(*api.Refusal); refused || err == nil && o.DryRun {
		return err
	} else if err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}
	initial := o.Cluster.NewestState(ctx)
	for _, g := range p.guests {
		o.restoring.Store(g.Name, true)
		defer o.restoring.Delete(g.Name)
		if err == nil {
			err = o.stop(ctx, g.Name, awaitsStart(initial.Guests[g.Name]))
		}
	}
	if err == nil {
		err = api.ForbidCancel(ctx, "it has begun to replace the data")
	}
	if err != nil {
		undoing, cancel := context.WithTimeout(context.WithoutCancel(ctx), api.CallTimeout)
		defer cancel()
		failed := o.start(undoing, p, func(g savedGuest) bool { return initial.Guests[g.Name].WantRunning })
		return cmp.Or(failed, fmt.Errorf("%w; no data was changed", cmp.Or(ctx.Err(), err)))
	}
	starts := func(g savedGuest) bool { return !o.Off && (g.info.Running || awaitsStart(initial.Guests[g.Name])) }
	if err := o.apply(ctx, p, staged, starts); err != nil {
		return fmt.Errorf("%v; the restore is incomplete: repeat the command", err)
	}
	return nil
}

// checkRestore returns the refusal that apply would meet. It changes nothing, and needs no staged files.
func (o *operation) checkRestore(ctx context.Context, p *plan) error {
	state, user := o.Cluster.NewestState(ctx), o.mux.As(o.by)
	for _, g := range p.guests {
		for _, i := range itemsOf(g.Guest) {
			if i.path[0] != '/' {
				return api.Refusef("missing-prerequisite",
					"disk %s of guest %s is in Ceph, which a restore does not overwrite: import the output of "+
						"`bumpless backup extract`, and restore the other guests by name", i.path, g.Name)
			}
		}
		now, exists := state.Guests[g.Name]
		if !exists {
			continue
		}
		if now.DiskHost != g.diskHost && now.DiskHost != g.host { // after a drain, the guest could not start on g.host
			return api.Refusef(replicated.Stale, "guest %s has moved during the restore, so nothing was changed: "+
				"repeat the command", g.Name)
		}
		if now.LocalDisk && len(now.MayRun) > 0 && !o.Off && state.Fit(g.host, now).Blocked(haplan.OutOfService) {
			return api.Refusef(replicated.NotInService, "guest %s could not start after the restore, because host %s "+
				"is out of service: move the guest, or run `bumpless host resume %[2]s`", g.Name, g.host)
		}
		if o.All && len(now.MayRun) > 0 && !o.Force {
			return api.Refusef(replicated.MayStillRun, "guest %s is running, and a restore of the site would stop it: "+
				"restore single guests, or pass --force", g.Name)
		}
		stop := api.PowerRequest{Guest: g.Name, Force: o.Force, DryRun: true}
		if _, err := api.StopGuest.Call(ctx, user, stop); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(p.guests, func(g savedGuest) bool { return len(g.firmware) > 0 }) &&
		// The servers of a new site publish their keys when they have a lease.
		!o.await(ctx, settleTimeout, func(s replicated.State) bool { return len(s.FirmwareReaders()) > 0 }) {
		return api.Refusef("missing-prerequisite",
			"no server has published its key for UEFI variables and TPM state yet: "+
				"repeat the command when `bumpless status` shows a leader and a server in service")
	}
	if err := o.revoke(ctx, p, true); err != nil {
		return err
	}
	_, err := o.configure(ctx, p, p.configuration, true)
	return err
}

// stageAll stages the files of all guests. A dry run only reads and checks them.
func (o *operation) stageAll(ctx context.Context, p *plan) (staged []*stagedFile, _ error) {
	seen := map[[2]string]bool{}
	var servers []string
	for _, host := range p.site.Servers() {
		if o.Cluster.Reachable(ctx, host) {
			servers = append(servers, host)
		} else {
			o.step("host %s does not answer, and gets no files", host)
		}
	}
	for _, g := range p.guests {
		for _, i := range itemsOf(g.Guest) {
			hosts := servers
			if i.disk >= 0 {
				hosts = []string{g.host}
			}
			if o.DryRun {
				file, _ := p.reader.File(backup.GuestFile(g.Name, i.name))
				if err := o.readFile(ctx, p, file, func(int64, []byte) error { return nil }); err != nil {
					return nil, err
				}
				o.step("would restore %s of guest %s on %s", i.path, g.Name, strings.Join(hosts, " and "))
				continue
			}
			for _, host := range hosts {
				if key := [2]string{host, i.path}; !seen[key] {
					seen[key] = true
					f, err := o.stage(ctx, p, g, i, host, false)
					if err != nil {
						return nil, err
					}
					if f != nil {
						staged = append(staged, f)
					}
				}
			}
		}
	}
	return staged, nil
}

// user returns the connection for the steps of a restore. A user's loss of the role cancels the restore, and must not
// leave its guests off.
func (o *operation) user() *api.Session { return o.mux.As(o.by).WithFixedRole() }

// awaitsStart reports whether the guest is meant to run, or is off only because of an unfinished restore.
func awaitsStart(g replicated.Guest) bool { return g.WantRunning || g.RestoreHost != "" }

// apply changes the stopped guests. Its last step starts the selected ones, so that a failed restore can be repeated.
func (o *operation) apply(ctx context.Context, p *plan, staged []*stagedFile, selected func(savedGuest) bool) error {
	for _, f := range staged {
		note, err := f.conn.Confirm()
		if err != nil {
			return fmt.Errorf("%s on host %s: %w", f.path, f.host, err)
		}
		o.step("%s", strings.TrimSuffix(fmt.Sprintf("restored %s on host %s; %s", f.path, f.host, note), "; "))
	}
	if p.wholeSite {
		if err := o.continueSite(ctx, p.log); err != nil {
			return err
		}
	}
	if err := o.restoreConfiguration(ctx, p); err != nil {
		return err
	}
	for _, g := range p.guests { // also those that the restore has added
		if err := o.stop(ctx, g.Name, selected(g)); err != nil {
			return err
		}
	}
	for _, g := range p.guests {
		if err := o.restoreGuest(ctx, p, g); err != nil {
			return fmt.Errorf("guest %s: %w", g.Name, err)
		}
		o.facts.Guests = append(o.facts.Guests, g.Name)
	}
	if o.All {
		if err := o.restoreRest(ctx, p); err != nil {
			return err
		}
	}
	return o.start(ctx, p, selected)
}

// start requests the start of the selected guests.
func (o *operation) start(ctx context.Context, p *plan, selected func(savedGuest) bool) (failures error) {
	for _, g := range p.guests {
		if !selected(g) {
			continue
		}
		r := api.PowerRequest{Guest: g.Name, RestoreHost: o.Self}
		if _, err := api.StartGuest.Call(ctx, o.user(), r); err != nil {
			failures = errors.Join(failures, fmt.Errorf("start guest %s: %v", g.Name, err))
		} else {
			o.step("requested the start of guest %s", g.Name)
		}
	}
	return failures
}

// stopTimeout is how long a restore waits for a guest to stop, in addition to the guest's time to shut down.
const stopTimeout = time.Minute

// stop stops the guest if it exists, and waits until it runs nowhere. If temporary is true, the cluster state shows
// that this host has to start the guest again; see api.AlarmRestoreUnfinished.
func (o *operation) stop(ctx context.Context, name string, temporary bool) error {
	r := api.PowerRequest{Guest: name, Force: o.Force, GraceMs: o.GraceMs}
	if temporary {
		r.RestoreHost = o.Self
	}
	stopped := func(s replicated.State) bool {
		g, exists := s.Guests[name]
		return !exists || !g.WantRunning && len(g.MayRun) == 0 && g.RestoreHost == r.RestoreHost
	}
	state := o.Cluster.NewestState(ctx)
	if stopped(state) {
		return nil
	}
	// A cancelled request could take effect after the start that is meant to undo it.
	stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), api.CallTimeout)
	defer cancel()
	accepted, err := api.StopGuest.Call(stopping, o.user(), r)
	if err != nil {
		return err
	}
	if len(state.Guests[name].MayRun) > 0 {
		o.step("%s", accepted.Text)
	}
	if !o.await(ctx, stopTimeout+config.Ms(o.GraceMs), stopped) {
		return fmt.Errorf("guest %s may still run: see `bumpless guest show %[1]s`", name)
	}
	return nil
}

// await reports whether the cluster state meets a condition within the time limit.
func (o *operation) await(ctx context.Context, limit time.Duration, ok func(replicated.State) bool) bool {
	return ok(o.Cluster.NewestState(ctx)) || o.AwaitWithin(ctx, limit, ok)
}

// restoreGuest makes a stopped guest's restored images its current disks, and restores its firmware state.
func (o *operation) restoreGuest(ctx context.Context, p *plan, g savedGuest) (err error) {
	if slices.ContainsFunc(g.Disks, func(d config.Disk) bool { return d.Kind == config.DiskLocal }) {
		err = o.adopt(ctx, g, p.backup.ID)
	}
	if err == nil && len(g.firmware) > 0 {
		_, err = api.SetFirmware.Call(ctx, o.user(), api.FirmwareRequest{Guest: g.Name, Firmware: g.firmware})
	}
	if err == nil {
		o.step("guest %s is as it was at %s", g.Name, time.UnixMilli(g.info.AtMs).UTC().Format(time.RFC3339))
	}
	return err
}

// adopt makes the restored images a new generation of the guest's local disks.
func (o *operation) adopt(ctx context.Context, g savedGuest, id string) error {
	return o.Cluster.Submit(ctx, replicated.Command{
		Version:    replicated.CommandVersion,
		By:         o.by.Requester(),
		AdoptDisks: &replicated.AdoptDisks{Guest: g.Name, Host: g.host, Reason: "restore of backup " + id},
	})
}

// continueSite makes this cluster's Raft log supersede the saved log. An old host that returns then stops its guests.
func (o *operation) continueSite(ctx context.Context, saved logInfo) error {
	now := time.Now()
	return o.Cluster.Submit(ctx, replicated.Command{
		Version: replicated.CommandVersion,
		By:      o.by.Requester(),
		ContinueSite: &replicated.ContinueSite{
			Origin:      saved.Lineage.Origin,
			Incarnation: saved.Lineage.NextIncarnation(now.Unix()),
			Epoch:       saved.Epoch,
		},
	})
}

// revoke revokes the backup's revoked certificates that the site still accepts.
func (o *operation) revoke(ctx context.Context, p *plan, dryRun bool) error {
	known := o.Cluster.NewestState(ctx).Revocations
	for _, c := range p.revocations {
		if known.Covers(c) {
			continue
		}
		r := api.RevokeRequest{Serial: c.Serial, Name: c.Name, Reason: "backup " + p.backup.ID, DryRun: dryRun}
		r.RetiredAtMs = c.RetiredAtMs
		if _, err := api.Revoke.Call(ctx, o.user(), r); err != nil {
			return err
		}
	}
	return nil
}

// configuration returns what the restore makes of the configuration now. It keeps the guests that the backup does not
// know, and adds only guests that have data in the backup.
func (p *plan) configuration(now config.Site) config.Site {
	next := now
	if p.wholeSite {
		next = p.site.WithoutGuests()
		for _, g := range now.Guests {
			if saved, known := p.site.Guest(g.Name); known {
				g = saved
			}
			next = next.WithGuest(g)
		}
	}
	for _, g := range p.guests {
		// A saved change that awaited a restart applies if it needs no other files.
		saved, known := p.site.Guest(g.Name)
		if !p.wholeSite || !known || !sameFiles(saved, g.Guest) {
			saved = g.Guest
		}
		next = next.WithGuest(saved)
	}
	next.Drills = slices.DeleteFunc(slices.Clone(next.Drills), func(d config.Drill) bool {
		_, exists := next.Guest(d.Target)
		return d.Kind == "move" && !exists
	})
	return next
}

// sameFiles reports whether two definitions use the same files in the same way.
func sameFiles(a, b config.Guest) bool {
	return slices.Equal(itemsOf(a), itemsOf(b)) && slices.EqualFunc(a.Disks, b.Disks, func(x, y config.Disk) bool {
		return x.Kind == y.Kind && x.Format == y.Format
	})
}

// restoreConfiguration restores the revocations, and then the settings and the definitions in one revision. In a
// restore of the site the schedules stay off, so that backups of a half-restored site do not displace the good ones.
func (o *operation) restoreConfiguration(ctx context.Context, p *plan) error {
	if err := o.revoke(ctx, p, false); err != nil {
		return err
	}
	notes, err := o.configure(ctx, p, func(now config.Site) config.Site {
		next := p.configuration(now)
		if p.wholeSite {
			next.Drills, next.Backup.IntervalHours = nil, 0
		}
		return next
	}, false)
	for _, note := range notes {
		o.step("%s", note)
	}
	return err
}

// configure replaces the configuration by the result of change, and returns the notes about that.
func (o *operation) configure(
	ctx context.Context, p *plan, change func(now config.Site) config.Site, dryRun bool,
) (notes []string, _ error) {
	user := o.user()
	shown, err := api.GetConfig.Call(ctx, user, api.Nothing{})
	if err != nil {
		return nil, err
	}
	now, err := config.Parse("the configuration", []byte(shown.Text))
	if err != nil {
		return nil, err
	}
	r := api.ApplyConfigRequest{Text: string(change(now).YAML()), File: "the restored configuration"}
	r.Base, r.Comment, r.DryRun = shown.Revision, "restore of backup "+p.backup.ID, dryRun
	r.Restored = map[string]string{}
	for _, g := range p.guests {
		r.Restored[g.Name] = g.host
	}
	result, err := api.ApplyConfig.Call(ctx, user, r)
	return result.Notes, err
}

// restoreRest adds the guests that have no data in the backup, and restores the schedules and the records.
func (o *operation) restoreRest(ctx context.Context, p *plan) error {
	for _, g := range p.site.Guests {
		if _, exists := o.Cluster.NewestState(ctx).Guests[g.Name]; exists {
			continue
		}
		_, err := api.AddGuest.Call(ctx, o.user(), api.GuestRequest{Definition: string(g.YAML()), Off: true})
		if errors.As(err, new(*api.Refusal)) {
			o.step("guest %s has no data in the backup, and is left out: %v", g.Name, err)
		} else if err != nil {
			return err
		} else {
			o.step("guest %s has no data in the backup, and is added but not started", g.Name)
		}
	}
	if _, err := o.configure(ctx, p, p.configuration, false); err != nil {
		return err
	}
	if o.SignedBy != "" && o.AdoptCAs != nil {
		if err := o.AdoptCAs([]byte(o.SignedBy)); err != nil {
			o.step("the signatures of the former CA stay unknown: %v", err)
		}
	}
	kept := 0
	for _, e := range p.records {
		if _, err := o.Recorder.Keep(ctx, e); err == nil {
			kept++
		}
	}
	o.step("restored the configuration, %s and %d of %s", api.Count(len(p.revocations), "revocation"), kept,
		api.Count(len(p.records), "record"))
	if kept < len(p.records) {
		o.step("the other records are signed under another CA, or cannot be stored: see `bumpless backup extract`")
	}
	return nil
}
