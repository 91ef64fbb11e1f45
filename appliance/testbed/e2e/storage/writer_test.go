package storage

import (
	"fmt"
	"os"
	"slices"
	"time"

	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
)

// addWriter adds the protection guest as "vm" on host-a. The guest writes and flushes 20 blocks per second in the
// first usedMiB of its disk, in ascending order.
func (l *diskLab) addWriter(usedMiB int, more string) (ref string) {
	s := protection.Defaults()
	s.DiskMiB, s.Dirty, s.VerifyPassMs = usedMiB, nil, 20_000
	s.DiskWritesPerS, s.GoosePeriod, s.SvID = 20, 50*time.Millisecond, "" // leave CPU time for other tests
	l.do(hostA, "guest", "add",
		l.file(fmt.Sprintf(
			"name: vm\nmemory_mib: 160\nbudget_ms: 3000\nkernel: %s\ninitrd: %s\ncmdline: %q\n"+
				"mac: 52:54:00:00:03:01\npreferred_host: host-a\n%s\n",
			guestFile(l.t, "guest-vmlinuz"), guestFile(l.t, "guest-initrd"), BootLine+" "+s.CommandLine(), more)))
	return s.GocbRef
}

// writersImage creates an image that is blank where the guest writes and filled with 0x11 elsewhere.
func (l *diskLab) writersImage(path string, sizeMiB, usedMiB int) {
	l.image(hostA, path, sizeMiB, sizeMiB, 0x11)
	f, err := os.OpenFile(l.on(hostA, path), os.O_WRONLY, 0)
	must(l.t, err)
	defer f.Close()
	_, err = f.Write(make([]byte, usedMiB<<20))
	must(l.t, err)
}

// writing waits until the guest reports writes to its disk.
func (l *diskLab) writing(ref string) Sighting {
	l.t.Helper()
	from := time.Now()
	s, err := l.Observer.Wait(ref, 90*time.Second, func(s Sighting) bool {
		return s.At.After(from) && s.Report.DiskWritten > 0
	})
	must(l.t, err)
	l.logf("boot %x on %s: %d writes, %d errors", s.Report.BootID, s.Source, s.Report.DiskWritten, s.Report.DiskCorrupt)
	return s
}

// keptItsWrites checks that the guest's next boot finds all writes that were acknowledged before.
func (l *diskLab) keptItsWrites(ref string, before Sighting) {
	l.t.Helper()
	rebooted := func(s Sighting) bool { return s.Report.BootID != before.Report.BootID && s.Report.DiskWritten > 0 }
	_, err := l.Observer.Wait(ref, 90*time.Second, rebooted)
	must(l.t, err)
	// Compare the old boot's last report with the first count of the new one, which includes no new write.
	seen := l.Observer.Between(ref, before.At, time.Now())
	back := seen[slices.IndexFunc(seen, rebooted)]
	for _, s := range seen {
		if s.Report.BootID == before.Report.BootID {
			before = s
		}
	}
	if back.Report.DiskCorrupt > 0 {
		l.t.Errorf("the next boot finds %d corrupt blocks; want none", back.Report.DiskCorrupt)
	}
	l.logf("%d writes were acknowledged on %s; the next boot, on %s, counts %d",
		before.Report.DiskWritten, before.Source, back.Source, back.Report.DiskWritten)
	if back.Report.DiskWritten < before.Report.DiskWritten {
		l.t.Errorf("at least %d acknowledged writes are lost", before.Report.DiskWritten-back.Report.DiskWritten)
	}
}
