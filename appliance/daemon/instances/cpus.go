package instances

import (
	"fmt"
	"strings"

	"bumpless/appliance/vm"
)

// KeepsCPU refuses a move after which the guest would lack the accelerator or CPU flags that it was started
// with. advice is what to do about it. Xen compares them itself, before it takes any memory.
func KeepsCPU(spec vm.Spec, from, to Capabilities, advice func() string) error {
	if to.XenVersion != "" {
		return nil
	}
	if started, next := from.Accels[spec.Name], to.Accels[spec.Name]; started != next && started != "" && next != "" {
		return fmt.Errorf("guest %s was started with qemu.accel %s and cannot continue with %s: restart it, or change the setting back", spec.Name, started, next)
	}
	lost, err := to.CPUs.Lost(spec, from.CPUs)
	if err != nil || len(lost) == 0 {
		return err
	}
	var help string
	if started := from.CPUs.Started[spec.Name]; started == spec.CPU {
		help = advice()
	} else {
		help = fmt.Sprintf("it runs with cpu %s, and the site file says %s now; %s", started, spec.CPU, startAnew)
	}
	return fmt.Errorf("guest %s was started with CPU flags that it would lose here (%s), and would crash: %s", spec.Name, flagList(lost), help)
}

// flagList names the first flags only: CPUs of two makes differ in dozens.
func flagList(flags []string) string {
	const most = 8
	if len(flags) <= most {
		return strings.Join(flags, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(flags[:most], ", "), len(flags)-most)
}

const startAnew = "it gets that model when it is shut down and started anew"

// CommonCPU says how guests get the same CPU on all of these servers.
func CommonCPU(servers []vm.CPUs) string {
	model := vm.CommonModel(servers)
	if model == "" {
		return "these servers have no CPU model of QEMU in common"
	}
	return fmt.Sprintf("set guests[].cpu to %s, which all servers have; %s", model, startAnew)
}
