package vm

import (
	"bumpless/appliance/config"
	"testing"
)

func TestDevicesMsCountsEveryDevice(t *testing.T) {
	port := Port{MAC: "m", Bridge: "br"}
	fat := Spec{
		Guest: config.Guest{Machine: "pc-q35-10.0", Display: true, Agent: true, Watchdog: WatchdogReset},
		Ports: []Port{port, port, port, port},
		Disks: make([]Disk, 2),
	}
	if small, all := (Spec{Guest: config.Guest{Machine: "pc-q35-10.0"}, Ports: []Port{port}}).DevicesMs(),
		fat.DevicesMs(); small != 21 ||
		all != 128 {
		t.Errorf("DevicesMs() = %d, with all devices %d; want 21 and 128", small, all)
	}
}
