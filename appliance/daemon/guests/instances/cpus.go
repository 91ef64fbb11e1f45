package instances

import (
	"fmt"
	"strings"

	"bumpless/appliance/vm"
)

// KeepsCPU returns an error if a move would change the guest's accelerator or remove CPU flags that it was started
// with. advice supplies the remedy for the message. Xen guests are not checked, because Xen itself compares the CPUs
// before it accepts the guest's memory.
func KeepsCPU(spec vm.Spec, from, to Capabilities, advice func() string) error {
	if to.XenVersion != "" {
		return nil
	}
	if started, next := from.Accels[spec.Name], to.Accels[spec.Name]; started != next && started != "" && next != "" {
		return fmt.Errorf("guest %s was started with qemu.accel %s and cannot continue with %s: restart it, "+
			"or change the setting back", spec.Name, started, next)
	}
	lost, err := to.CPUs.Lost(spec, from.CPUs)
	if err != nil || len(lost) == 0 {
		return err
	}
	var help string
	if started := from.CPUs.Started[spec.Name]; started == spec.CPU {
		help = advice()
	} else {
		help = fmt.Sprintf("it runs with cpu %s, but the configuration now specifies %s; %s", started, spec.CPU,
			restartAdvice)
	}
	return fmt.Errorf("guest %s was started with CPU flags that it would lose here (%s), and would crash: %s",
		spec.Name, flagList(lost), help)
}

// flagList formats at most eight CPU flags, because CPUs of different vendors differ in dozens.
func flagList(flags []string) string {
	const most = 8
	if len(flags) <= most {
		return strings.Join(flags, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(flags[:most], ", "), len(flags)-most)
}

const restartAdvice = "the guest gets that model when it is shut down and started again"

// CommonCPU returns advice on which CPU model to configure so that guests can move between all the given servers.
func CommonCPU(servers []vm.CPUs) string {
	model := vm.CommonModel(servers)
	if model == "" {
		return "these servers have no QEMU CPU model in common"
	}
	return fmt.Sprintf("set guests[].cpu to %s, which all servers have; %s", model, restartAdvice)
}
