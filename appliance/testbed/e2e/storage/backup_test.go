package storage

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence"
	. "bumpless/appliance/testbed"
)

// backupLab is a diskLab with a backup key, and a directory that every host can access.
type backupLab struct {
	*diskLab
	key, dir string
}

func newBackupLab(t *testing.T) *backupLab {
	l := &backupLab{diskLab: newDiskLab(t, nil)}
	l.key, l.dir = filepath.Join(l.Options().Dir, "backup.key"), filepath.Join(l.Options().Dir, "nas")
	must(t, os.Mkdir(l.dir, 0o700))
	var made struct {
		Key string `json:"public_key"`
	}
	must(t, json.Unmarshal([]byte(l.do(hostA, "backup", "keygen", l.key, "--json")), &made))
	l.configure(func(s *config.Site) { s.Backup.PublicKeys = []string{made.Key} })
	return l
}

func (l *backupLab) configure(change func(*config.Site)) {
	l.t.Helper()
	_, err := l.Wait(time.Minute, "a configuration", func(s api.Status) bool { return s.Leader != "" })
	must(l.t, err)
	site := l.config()
	change(&site)
	site.Revision = 0
	l.do(hostA, "config", "apply", l.file(string(site.YAML())), "--yes")
}

func (l *backupLab) config() config.Site {
	l.t.Helper()
	shown, err := api.GetConfig.Call(l.t.Context(), l.Client(hostA), api.Nothing{})
	must(l.t, err)
	site, err := config.Parse("config show", []byte(shown.Text))
	must(l.t, err)
	return site
}

// fails runs a command that must fail with a message that contains want.
func (l *backupLab) fails(host, want string, words ...string) {
	l.t.Helper()
	if out, err := l.try(host, words...); err == nil || !strings.Contains(out, want) {
		l.t.Fatalf("bumpless %v = %v; want it to fail with %q", words, err, want)
	}
}

// awaitAlarm waits for exactly one condition. Alarm.Is would also match the other causes of the same ID.
func (l *backupLab) awaitAlarm(id api.AlarmKind, raised bool) {
	l.t.Helper()
	cause := api.NewAlarm(id, api.Subject{}, "").Subject.Component
	matches := func(a api.Alarm) bool { return a.Is(id) && a.Subject.Component == cause }
	_, err := l.Wait(time.Minute, "a change of the alarm "+fmt.Sprint(id), func(s api.Status) bool {
		return slices.ContainsFunc(s.Alarms, matches) == raised
	})
	must(l.t, err)
}

// verdicts returns the kind and the verdict of each record about a backup.
func (l *backupLab) verdicts(host string) (list []string) {
	envelopes, err := api.ListRecords.Call(l.t.Context(), l.Client(host), api.RecordsRequest{})
	must(l.t, err)
	for _, e := range envelopes {
		if r, err := e.Record(); err == nil && r.Backup != nil {
			list = append(list, string(r.Kind)+" "+string(r.Verdict))
		}
	}
	return list
}

func TestE2EGuestIsBackedUpWhileItWritesAndIsRestored(t *testing.T) {
	l := newBackupLab(t)
	first := l.replicated(32, 12)
	l.configure(func(s *config.Site) { s.Backup.Target, s.Backup.RateMbitPerS = l.dir, 40 })
	l.fails(WitnessHost, "is a witness", "backup", "create")

	// The guest overwrites a block that the backup has not read yet.
	const late = 11 << 20
	wrote, facts := false, evidence.BackupFacts{}
	must(t, api.CreateBackup.Call(t.Context(), l.Client(hostB), api.BackupRequest{}, func(line api.Progress) {
		if line.Total > 0 && !wrote {
			wrote = l.write(hostA, "vm", late, 0x22, writeLimit)
		}
	}))
	envelopes, err := api.ListRecords.Call(t.Context(), l.Client(hostB), api.RecordsRequest{})
	must(t, err)
	for _, e := range envelopes {
		if r, err := e.Record(); err == nil && r.Backup != nil {
			facts = *r.Backup
		}
	}
	if !wrote || l.holds(hostB, labDisk, late) != 0x22 || facts.ReadBytes != 12<<20 {
		t.Fatalf("the write during the backup: acknowledged = %v, replica = %#x; the backup has read %d bytes; "+
			"want true, 0x22 and 12 MiB", wrote, l.holds(hostB, labDisk, late), facts.ReadBytes)
	}
	l.configure(func(s *config.Site) { s.Backup.RateMbitPerS = 1000 })
	l.do(hostB, "backup", "verify", "--backup-key", l.key)

	// A truncated blob raises an alarm, and a restore leaves the guest alone.
	blobs, _ := filepath.Glob(l.dir + "/data/*/*")
	size := func(path string) int64 { info, _ := os.Stat(path); return info.Size() }
	largest := slices.MaxFunc(blobs, func(a, b string) int { return int(size(a) - size(b)) })
	intact, err := os.ReadFile(largest)
	must(t, err)
	must(t, os.Truncate(largest, 100))
	l.fails(hostB, "truncated", "backup", "verify")
	l.awaitAlarm(api.AlarmBackupUnverified, true)
	l.fails(hostB, "nothing was changed", "restore", "vm", "backup", "--backup-key", l.key, "--force")
	must(t, os.WriteFile(largest, intact, 0o600))
	l.configure(func(s *config.Site) { s.Guests[0].RedundancyGroup = "bay" })
	l.fails(hostB, "no partner", "restore", "vm", "backup", "--backup-key", l.key)
	if g := l.await(hostA, "vm", "still runs", labRuns); g.Epoch != first.Epoch || !l.reads(hostA, "vm", late, 0x22) {
		t.Fatalf("the guest has epoch %d after a drill and two rejected restores; want %d, with its data",
			g.Epoch, first.Epoch)
	}

	l.do(hostB, "restore", "vm", "backup", "--backup-key", l.key, "--force", "--timeout", "0s")
	l.await(hostA, "vm", "runs with its old definition and a replica", func(g api.Guest) bool {
		return labRuns(g) && g.Epoch > first.Epoch && g.Group == "" && labInSync(g)
	})
	if !l.reads(hostA, "vm", late, 0x11) || l.holds(hostB, labDisk, late) != 0x11 {
		t.Error("the guest or its replica does not have the data of the backup's instant")
	}
	aside, _ := filepath.Glob(l.on(hostA, labDisk) + ".bumpless-aside-*Z")
	if len(aside) != 1 || l.holds(hostA, aside[0], late) != 0x22 {
		t.Errorf("the files %v are set aside; want one, with the newer data", aside)
	}

	// A removed guest is added again, although both servers have an image of its disk.
	l.do(hostA, "guest", "stop", "vm", "--now")
	l.await(hostA, "vm", "is stopped", labOff)
	l.do(hostA, "guest", "remove", "vm")
	l.do(hostB, "restore", "vm", "backup", "--backup-key", l.key)
	if g := l.await(hostA, "vm", "runs again", labRuns); !l.reads(g.Owner, "vm", late, 0x11) {
		t.Error("the guest that was added again does not have the data of the backup")
	}

	// The schedule reports a missing target, and a backup to it clears the alarm.
	l.configure(func(s *config.Site) { s.Backup.Target, s.Backup.IntervalHours = l.dir+"/missing", 24 })
	l.awaitAlarm(api.AlarmBackupFailed, true)
	must(t, os.Mkdir(l.dir+"/missing", 0o700))
	l.do(hostB, "backup", "create")
	l.awaitAlarm(api.AlarmBackupFailed, false)
	want := []string{"backup passed", "restore-drill passed", "backup-verification failed", "restore failed",
		"restore passed", "restore passed", "backup failed", "backup passed"}
	if got := l.verdicts(hostB); !slices.Equal(got, want) {
		t.Errorf("the records are %q; want %q", got, want)
	}
	if key, _ := os.ReadFile(l.key); strings.Contains(l.Logs(), strings.Fields(string(key))[4]) {
		t.Error("a daemon has logged the private key")
	}
}

func TestE2ESiteIsRestoredOntoBlankMachines(t *testing.T) {
	l := newBackupLab(t)
	const cd = labDir + "/tools.iso"
	l.image(hostA, cd, 1, 1, 0x33)
	l.image(hostB, cd, 1, 1, 0x33)
	l.tool("qemu-img", "create", "-f", "qcow2", l.on(hostB, labDisk), "16M")
	disks := "{path: " + labDisk + ", kind: local, format: qcow2, size_mib: 16}, {path: " + cd + ", kind: cd}"
	l.do(hostB, "guest", "add", l.file(labGuest("vm", disks, "preferred_host: host-b", "tpm: true")))
	l.await(hostB, "vm", "runs", labRuns)
	l.wrote(hostB, "vm", 5<<20, 0x44)
	l.do(hostB, "guest", "stop", "vm", "--now")
	l.await(hostB, "vm", "is stopped", labOff)
	password, err := config.HashPassword("a long password")
	must(t, err)
	l.configure(func(s *config.Site) {
		s.Users = []config.User{{Name: "alice", Role: api.Operator,
			Password: password}}
		s.Numbers.Guests = map[string]int{"vm": 7, "removed": 8}
	})
	_, err = api.Revoke.Call(t.Context(), l.Client(hostA), api.RevokeRequest{Serial: "abcdef"})
	must(t, err)
	l.do(hostA, "backup", "create", "--dir", l.dir)
	l.do(hostA, "backup", "create", "--dir", l.dir)
	before := l.config()

	l.blackout()
	for _, host := range l.Options().Hosts {
		must(t, os.RemoveAll(l.on(host, DiskDir+"/state")))
		files, _ := filepath.Glob(l.on(host, labDir) + "/*")
		for _, f := range files {
			must(t, os.RemoveAll(f))
		}
		must(t, l.Bed.Boot(host))
		must(t, l.SetUp(host))
		must(t, l.StartDaemon(host))
	}
	must(t, l.Bootstrap())
	restore := []string{"restore", "--all", "--dir", l.dir, "--backup-key", l.key}
	l.do(hostA, append(restore, "--dry-run")...)
	if files, _ := filepath.Glob(l.on(hostB, labDir) + "/*"); len(files) > 0 || len(l.config().Guests) > 0 {
		t.Fatalf("a dry run has created %v and the guests %v", files, l.config().Guests)
	}
	l.do(hostA, restore...)
	l.do(hostA, restore...) // as after an interruption

	after := l.config()
	if changes := config.Diff(before, after); len(changes) > 0 {
		t.Errorf("the restored configuration differs: %v", changes)
	}
	if before.NumbersYAML() != after.NumbersYAML() || after.Numbers.Guests["vm"] != 7 {
		t.Errorf("the restored numbers are %v; want %v", after.Numbers, before.Numbers)
	}
	want := []string{"backup passed", "site-restore passed", "site-restore passed"}
	if got := l.verdicts(hostA); !slices.Equal(got, want) {
		t.Errorf("the records are %q; want %q", got, want)
	}
	l.do(hostA, "backup", "create", "--dir", l.dir)
	extract := func(number, guest, file string) []byte {
		to := filepath.Join(l.Options().Dir, "extracted-"+number+file)
		words := []string{"backup", "extract", "--dir", l.dir, "--backup-key", l.key, "--backup", number,
			"--ca", l.PKIDir() + "/ca.crt", to}
		l.do(WitnessHost, append(words, strings.Fields(guest)...)...)
		content, err := os.ReadFile(filepath.Join(to, file))
		must(t, err)
		return content
	}
	if was := extract("2", "vm", "firmware"); len(was) == 0 || !bytes.Equal(was, extract("3", "vm", "firmware")) {
		t.Error("the guest's TPM state is not restored")
	}
	if !bytes.Contains(extract("3", "", "revocations.json"), []byte("abcdef")) {
		t.Error("the revocation is not restored")
	}
	l.do(hostA, "guest", "start", "vm")
	l.await(hostB, "vm", "runs", labRuns)
	if !l.reads(hostB, "vm", 5<<20, 0x44) || l.holds(hostA, cd, 0) != 0x33 {
		t.Error("the guest's disk, or its CD on the other server, is not restored")
	}
}
