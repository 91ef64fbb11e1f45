package instances

import (
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
)

// configure gives h the guests main1 and main2, and these settings.
func (h *Host) configure(accel, bridge string, cpu int) {
	site := h.Config.Current().Site
	site.QEMU.Accel = accel
	site.Hosts = []config.Host{{Name: h.Self, BusBridge: bridge, GuestCPUs: []int{cpu}}}
	ports := []config.Port{{Network: config.StationNetwork, MAC: "02:00:00:00:00:01"}}
	site.Guests = []config.Guest{{Name: "main1", Ports: ports}, {Name: "main2", Ports: ports}}
	h.Config.Set(&config.Snapshot{Site: site})
	h.FollowConfig()
}

func TestInstanceKeepsItsStartSettings(t *testing.T) {
	h := newTestHost(t)
	expect := func(when, guest, accel, bridge string, cpu int) {
		t.Helper()
		if s, _ := h.Hypervisor.Spec(guest); s.Accel != accel || s.Ports[0].Bridge != bridge || s.HostCPUs[0] != cpu {
			t.Errorf("%s: Spec(%s) has %s, %s, CPUs %v; want %s, %s, CPU %d", when, guest, s.Accel, s.Ports[0].Bridge,
				s.HostCPUs, accel, bridge, cpu)
		}
	}
	h.configure("tcg", "br0", 1)
	done := h.keepSettings("main1", settingsOf(h.Config.Current(), h.Self))
	h.configure("kvm", "br1", 2)
	asked := clock.Now()
	h.releaseSettings(asked, nil)
	expect("during its start", "main1", "tcg", "br0", 1)
	expect("without an instance", "main2", "kvm", "br1", 2)
	done()
	h.releaseSettings(asked, nil)
	expect("after an observation from before its start", "main1", "tcg", "br0", 1)

	h = New(h.Deps)
	h.releaseSettings(clock.Now(), []agent.Observed{{Guest: "main1"}})
	expect("under the next daemon", "main1", "tcg", "br0", 1)
	if bridges, cpus := h.Bridges(), h.GuestCPUs(); !slices.Equal(bridges, []string{"br0", "br1"}) ||
		!slices.Equal(cpus, []int{1, 2}) {
		t.Errorf("Bridges(), GuestCPUs() = %q, %v; want the old and the new ones", bridges, cpus)
	}
	if got, _ := (OutdatedSettings{h}).Read(t.Context()); len(got) != 1 || !got[0].Is(api.AlarmGuestOldSettings) ||
		got[0].Subject.Guest != "main1" {
		t.Errorf("Read() = %+v; want one alarm about main1", got)
	}

	h.releaseSettings(clock.Now(), nil)
	expect("after its end", "main1", "kvm", "br1", 2)
	h = New(h.Deps)
	if got, _ := (OutdatedSettings{h}).Read(t.Context()); len(got) != 0 || !slices.Equal(h.Bridges(), []string{"br1"}) {
		t.Errorf("after its end: Read(), Bridges() = %+v, %q; want no alarm and br1", got, h.Bridges())
	}
}

func TestMoveToOtherAcceleratorIsRefused(t *testing.T) {
	with := func(accel string) Capabilities {
		cpus := vm.CPUs{Flags: map[string][]string{"max": {"sse2"}}, Started: map[string]string{"g": "max"}}
		return Capabilities{Capabilities: vm.Capabilities{CPUs: cpus}, Accels: map[string]string{"g": accel}}
	}
	spec := vm.Spec{Guest: config.Guest{Name: "g", CPU: "max"}}
	if err := KeepsCPU(spec, with("tcg"), with("tcg"), nil); err != nil {
		t.Errorf("KeepsCPU(tcg to tcg) = %v; want nil", err)
	}
	if err := KeepsCPU(spec, with("tcg"), with("kvm"), nil); err == nil ||
		!strings.Contains(err.Error(), "qemu.accel") {
		t.Errorf("KeepsCPU(tcg to kvm) = %v; want an error that names qemu.accel", err)
	}
}
