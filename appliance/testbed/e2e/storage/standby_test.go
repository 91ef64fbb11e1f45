package storage

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
)

// warm waits until the guest "vm" has a warm standby, and returns its ID.
func (l *diskLab) warm(host string) string {
	l.t.Helper()
	return l.await(host, "vm", "has a warm standby", func(g api.Guest) bool {
		return labRuns(g) && g.Standby != nil && g.Standby.State == api.StandbyWarm
	}).Standby.Report.ID
}

// movedFrom moves the guest "vm", and checks that the move has taken the given standby over.
func (l *diskLab) movedFrom(standby, to string) {
	l.t.Helper()
	l.do(to, "guest", "move", "vm", to)
	l.await(to, "vm", "runs", labRuns)
	if events := l.do(to, "history"); !strings.Contains(events, "move "+standby+" ") {
		l.t.Fatalf("no move has taken standby %s over:\n%s", standby, events)
	}
}

// OVMF counts its boots in a variable. QEMU does not report that write to a migration.
func TestE2ELongStandbyKeepsFirmwareStateThatIsWrittenLater(t *testing.T) {
	l := newDiskLab(t, nil)
	l.socket = vm.DaemonSocket
	l.image(hostA, labDisk, 16, 0, 0)
	uefi := strings.NewReplacer("firmware: bios", "firmware: uefi", "memory_mib: 64", "memory_mib: 128",
		"budget_ms: 1200", "budget_ms: 2000")
	l.do(hostA, "guest", "add", l.file(uefi.Replace(labGuest("vm", labLocal(16, true), "tpm: true", "standby: warm"))))
	// settled returns the variables once they differ from old, and the firmware has finished writing them.
	settled := func(old []byte) (now []byte) {
		e2e.WaitFor(t, "a write", func() bool { return !bytes.Equal(l.firmwareFile(hostA, firmware.VariablesFile), old) })
		for again := true; again; again = !bytes.Equal(now, l.firmwareFile(hostA, firmware.VariablesFile)) {
			now = l.firmwareFile(hostA, firmware.VariablesFile)
			clock.Pause(t.Context(), 8*time.Second)
		}
		return now
	}
	standby, booted := l.warm(hostA), settled(nil)
	must(t, l.monitor(hostA, "vm", "system_reset", nil, nil))
	want, key := settled(booted), l.storageKey(l.firmwareFile(hostA, firmware.TPMFile))
	l.movedFrom(standby, hostB)
	e2e.WaitFor(t, "the variables on host-b", func() bool {
		return bytes.Equal(l.firmwareFile(hostB, firmware.VariablesFile), want)
	})
	if got := l.storageKey(l.firmwareFile(hostB, firmware.TPMFile)); got != key {
		t.Errorf("the guest has the storage key %s; want %s", got, key)
	}
}

func TestE2ELongStandbyDuringBackups(t *testing.T) {
	l := newBackupLab(t)
	l.socket = vm.DaemonSocket
	l.replicated(32, 12)
	l.configure(func(s *config.Site) {
		s.Backup.Target, s.Backup.RateMbitPerS, s.Guests[0].Standby = l.dir, 40, config.StandbyWarm
	})
	standby := l.warm(hostA)
	l.do(hostB, "backup", "create")
	if now := l.warm(hostA); now != standby {
		t.Errorf("after a backup, the guest has standby %s; want %s", now, standby)
	}

	l.wrote(hostA, "vm", 0, 0x22)
	moved := false
	must(t, api.CreateBackup.Call(t.Context(), l.Client(hostB), api.BackupRequest{}, func(line api.Progress) {
		if line.Total > 0 && !moved {
			moved = true
			l.movedFrom(standby, hostB)
		}
	}))
	if !moved || !l.reads(hostB, "vm", 0, 0x22) {
		t.Fatalf("moved during the backup = %v; want the guest on host-b, with its data", moved)
	}

	l.warm(hostB)
	l.do(hostA, "backup", "create")
	l.do(hostB, "backup", "create", "vm")
	l.wrote(hostB, "vm", 0, 0x33)
	l.movedFrom(l.warm(hostB), hostA)
	l.mustRead(hostA, 0, 0x33)
	l.warm(hostA)
	l.restored(hostA, "local", 0x22)
}
