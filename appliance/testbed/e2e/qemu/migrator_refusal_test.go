package qemu

import (
	"strings"
	"testing"

	"bumpless/migrate/migratorapi"
)

// A move that would lose guest state or crash QEMU is refused while the guest is still running.
func TestE2EUnmovableGuestIsRefusedWithoutStop(t *testing.T) {
	for _, c := range []struct{ what, src, dst, want string }{
		{"a second memory backend", secondBackend, secondBackend, "2 memory backends"},
		{"other firmware", "", "-bios /usr/share/seabios/bios.bin",
			"memory pc.bios has 256 KiB at its source and 128 KiB here"},
		{"a device at one end only", "-device VGA", "", "vga.vram at its source, and none of that name here"},
	} {
		t.Run(c.what, func(t *testing.T) {
			r := newRig(t, 500)
			r.equipOn(srcHost, c.src)
			r.equipOn(dstHost, c.dst)
			r.boot()
			m := r.begin(nil)
			result := m.source.result()
			m.destination.kill() // as the daemon does, because the source may not have connected
			m.settle()
			if result == nil || result.Outcome != migratorapi.Refused || !strings.Contains(result.Reason, c.want) ||
				result.StopMs != 0 {
				t.Errorf("result = %+v; want it refused because of %q", result, c.want)
			}
			m.runsOnlyOn(m.from)
		})
	}
}

const secondBackend = "-m slots=1,maxmem=512M -object memory-backend-ram,id=more,size=128M -device pc-dimm,memdev=more"
