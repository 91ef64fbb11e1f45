package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"bumpless/appliance/config"
	"bumpless/appliance/host/discover"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu"
)

func (m *machine) checkQEMU(ctx context.Context) []Finding {
	var found []Finding
	if m.site.QEMU.Accel == "kvm" {
		found = evaluateKVM(discover.KVM())
	} else {
		found = []Finding{{
			Severity: Warning,
			Summary:  "qemu.accel is " + m.site.QEMU.Accel,
			Impact:   "guests are emulated, many times slower than on KVM: for trials only",
			Remedy:   "set it to kvm",
		}}
	}
	here, err := (&qemu.Runner{Binary: m.site.QEMU.Binary}).Program(ctx)
	if err != nil {
		return append(found, Finding{
			Severity: Critical,
			Summary:  err.Error(),
			Impact:   "no guest starts here",
			Remedy: remedy(
				"`apt install qemu-system-x86` (Debian 12: from bookworm-backports), "+
					"or correct qemu.binary in the configuration",
				"remove qemu.binary with `bumpless config edit`"),
		})
	}
	peers := m.serverPeers()
	return append(append(found, evaluateVersions(here, m.site.QEMUMachines(), peers)...),
		unreachablePeers("the QEMU", peers)...)
}

// serverPeers returns the other hosts that can run guests.
func (m *machine) serverPeers() map[string]peer {
	servers := map[string]peer{}
	for name, p := range m.peers() {
		if h, _ := m.site.Host(name); h.Role == config.Server {
			servers[name] = p
		}
	}
	return servers
}

func evaluateKVM(err error) []Finding {
	if err != nil {
		return []Finding{{
			Severity: Critical,
			Summary:  "KVM cannot be used: " + err.Error(),
			Impact:   "no guest starts here",
			Remedy: remedy(
				"switch on VT-x or AMD-V in the firmware, then `modprobe kvm_intel` or `modprobe kvm_amd`",
				"switch on VT-x or AMD-V in the firmware"),
		}}
	}
	return []Finding{fine("KVM can be used")}
}

// evaluateVersions compares this host's QEMU version with the peers'. machines lists the machine types in use.
func evaluateVersions(here vm.Capabilities, machines []string, peers map[string]peer) (found []Finding) {
	var same []string
	for name, p := range peers {
		switch {
		case p.err != nil: // unreachablePeers reports this host
		case p.unable != nil:
			found = append(found, notChecked("the QEMU of host "+name, p.unable, "run `bumpless doctor` there"))
		case p.capabilities.XenVersion != "": // a Xen host has no QEMU to compare
		case p.capabilities.QEMUVersion != here.QEMUVersion:
			found = append(found, evaluateDifference(here, machines, name, p.capabilities))
		default:
			same = append(same, name)
		}
	}
	slices.Sort(same)
	if len(same) == 0 {
		return append(found, fine("QEMU %s here", here.QEMUVersion))
	}
	return append(found, fine("QEMU %s here, and on %s", here.QEMUVersion, strings.Join(same, ", ")))
}

// evaluateDifference evaluates a peer with a different QEMU version.
func evaluateDifference(here vm.Capabilities, machines []string, host string, there vm.Capabilities) Finding {
	differ := fmt.Sprintf("QEMU is %s here, and %s on host %s", here.QEMUVersion, there.QEMUVersion, host)
	for _, machine := range machines {
		if there.CheckMachine(machine, here.QEMUVersion) != nil {
			return Finding{
				Severity: Warning,
				Summary:  differ,
				Impact:   "running guests with the machine type " + machine + " cannot move there",
				Remedy:   remedy("install the same version on all servers", updateSite),
			}
		}
	}
	return fine("%s, which has the guests' machine types", differ)
}
