package qemu

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/migrate/qmp"
)

// escape doubles the commas in the value of a QEMU option.
func escape(value string) string { return strings.ReplaceAll(value, ",", ",,") }

// smpArgument returns the argument of -smp.
func smpArgument(s vm.Spec) string {
	t := s.Topology
	if t == (config.Topology{}) {
		return strconv.Itoa(s.VCPUs)
	}
	return fmt.Sprintf("%d,sockets=%d,dies=%d,cores=%d,threads=%d", s.VCPUs, max(1, t.Sockets), max(1, t.Dies),
		max(1, t.Cores), max(1, t.Threads))
}

// identityArguments returns the QEMU arguments for the guest's UUID and SMBIOS tables.
func identityArguments(s vm.Spec) (a []string) {
	if s.UUID != "" {
		a = append(a, "-uuid", s.UUID)
	}
	for kind, table := range config.SMBIOSFields {
		options := ""
		for _, field := range table.Fields {
			if value := s.SMBIOS[table.Table+"_"+field]; value != "" {
				options += "," + field + "=" + escape(value)
			}
		}
		if options != "" {
			a = append(a, "-smbios", fmt.Sprintf("type=%d%s", kind, options))
		}
	}
	for _, value := range s.OEMStrings {
		a = append(a, "-smbios", "type=11,value="+escape(value))
	}
	return a
}

// chipsetArguments returns the QEMU arguments for the real-time clock and for the disabled functions.
func chipsetArguments(s vm.Spec) []string {
	base := "localtime" // in the time zone that clockEnvironment sets
	if s.Clock == "" || s.Clock == config.ClockUTC {
		base = "utc"
	}
	a := []string{"-rtc", "base=" + base + ",driftfix=slew"}
	power := "ICH9-LPC"
	if vm.IsOldPC(s.Machine) {
		power = "PIIX4_PM"
	}
	for _, function := range s.Disable {
		if function == config.S3 || function == config.S4 {
			a = append(a, "-global", power+".disable_"+function+"=1")
		} else {
			a = append(a, "-machine", function+"=off")
		}
	}
	return a
}

// clockEnvironment returns the environment variable that sets QEMU's time zone to the offset that the guest's clock
// has at the time now. QEMU needs no time zone files for that form (tzset(3)). As on a real machine, the guest itself
// adjusts its clock for daylight saving time while it runs.
func clockEnvironment(s vm.Spec, now time.Time) (string, error) {
	zone, err := config.ClockZone(s.Clock)
	if err != nil {
		return "", fmt.Errorf("clock: %w", err)
	}
	_, east := now.In(zone).Zone()
	sign := "-" // TZ counts westwards
	if east < 0 {
		sign, east = "+", -east
	}
	return fmt.Sprintf("TZ=RTC%s%d:%02d:%02d", sign, east/3600, east/60%60, east%60), nil
}

// rootPortPrefix starts the ID of a root port, which ends with the number of its bus.
const rootPortPrefix = "pcibus"

// addressOption returns the option of -device that puts a device at its address, or "" if it has none.
func addressOption(a vm.PCIAddress) string {
	switch {
	case a.Bus > 0:
		return fmt.Sprintf(",bus=%s%d", rootPortPrefix, a.Bus)
	case a.Slot > 0:
		return fmt.Sprintf(",addr=%x", a.Slot)
	}
	return ""
}

// withFixedAddresses returns the command line with the root ports added. It moves the devices that have a fixed slot
// in front of all others, because QEMU gives every other device the first slot that is free at its turn. The root
// ports follow, so that their buses get the lowest numbers.
func withFixedAddresses(s vm.Spec, words []string) []string {
	first := slices.Index(words, "-device")
	front, rest := slices.Clone(words[:first]), []string(nil)
	for i := first; i < len(words); i++ {
		if words[i] == "-device" && i+1 < len(words) && strings.Contains(words[i+1], ",addr=") {
			front = append(front, words[i], words[i+1])
			i++
		} else {
			rest = append(rest, words[i])
		}
	}
	for _, p := range vm.RootPorts(s.PCIAddresses()) {
		// Each root port needs a unique chassis number. Start at 128, because hostDevices uses the numbers from 1.
		port := fmt.Sprintf("pcie-root-port,id=%s%d,chassis=%d", rootPortPrefix, p.Bus, 128+p.Bus)
		if p.Reserve > 0 {
			port += fmt.Sprintf(",bus-reserve=%d", p.Reserve)
		}
		front = append(front, "-device", port)
	}
	return append(front, rest...)
}

// setLinksDown makes QEMU report "no link" to the guest for each port that is configured as down. The taps of these
// ports are on no bridge, so they pass no frames even before this call.
func setLinksDown(ctx context.Context, dir string, s vm.Spec) error {
	if !slices.ContainsFunc(s.AllPorts(), func(p vm.Port) bool { return p.LinkDown }) {
		return nil
	}
	q, err := qmp.Dial(ctx, filepath.Join(dir, vm.DaemonSocket))
	if err != nil {
		return err
	}
	defer q.Close()
	for i, p := range s.AllPorts() {
		if !p.LinkDown {
			continue
		}
		down := map[string]any{"name": fmt.Sprintf("n%d", i), "up": false}
		if err := q.Execute(ctx, "set_link", down, nil); err != nil {
			return fmt.Errorf("set the link of port %s down: %w", p.MAC, err)
		}
	}
	return nil
}
