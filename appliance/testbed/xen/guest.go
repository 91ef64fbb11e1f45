package xen

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
)

// GuestOptions is the guest's kernel command line. On a busy machine an emulated clock sometimes stalls.
// These options stop the kernel from then reporting a hung CPU or switching its clock source.
const GuestOptions = "console=hvc0 quiet mitigations=off nokaslr audit=0 panic=1 clocksource=xen tsc=unstable nowatchdog"

// GuestConfig returns an xl configuration file for the test guest, whose files are on every host. options is appended
// to the kernel command line. The guest boots with 112 MiB of memory, but not with 80 MiB.
func GuestConfig(name string, memoryMiB int, options string) string {
	return fmt.Sprintf(`name = "%s"
type = "pvh"
memory = %d
vcpus = 1
kernel = "/guest/vmlinux.gz"
ramdisk = "/guest/initrd"
extra = "%s %s"
on_crash = "preserve"
`, name, memoryMiB, GuestOptions, options)
}

// Beat is one status line from the test guest's console. See command domu.
type Beat struct {
	Number          int
	Boot            string
	Passes, Corrupt int
	Writes          int // writes in the disk's lifetime
}

var beatLine = regexp.MustCompile(`beat (\d+) boot (\w+) passes (\d+) corrupt (\d+) writes (\d+)\r?\n`)

// LastBeat returns the last status line that the guest printed on this host, even if the guest has moved away.
// xenconsoled names its log after the domain's initial name, which has a suffix if the domain arrived by migration.
func (h *Host) LastBeat(ctx context.Context, guest string) (b Beat, err error) {
	out, err := h.Run(ctx, "tail -c 300 $(ls -t /var/log/xen/console/guest-"+guest+"*.log | head -n 1)")
	if err != nil {
		return b, err
	}
	all := beatLine.FindAllStringSubmatch(out, -1)
	if len(all) == 0 {
		return b, fmt.Errorf("host %s: guest %s has printed no beat: %s", h.Name, guest, out)
	}
	words := all[len(all)-1]
	b.Boot = words[2]
	for i, to := range map[int]*int{1: &b.Number, 3: &b.Passes, 4: &b.Corrupt, 5: &b.Writes} {
		if *to, err = strconv.Atoi(words[i]); err != nil {
			return b, err
		}
	}
	return b, nil
}
