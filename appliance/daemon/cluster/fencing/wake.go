package fencing

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/host/lan"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/iec61850/ether"
	"bumpless/watchdog/fence"
)

// An idle server without a fence device switches itself off to save power. Wake-on-LAN switches it on again.

// Wakes reports for each host whether the other hosts can switch it on.
func (fs *Fences) Wakes() map[string]bool {
	list := map[string]bool{}
	for _, h := range fs.Config.Current().Hosts {
		list[h.Name] = fs.devices()[h.Name] != nil || h.WakeMAC != ""
	}
	return list
}

// wakeMAC returns the host's Wake-on-LAN address, or nil if it has none.
func (fs *Fences) wakeMAC(host string) net.HardwareAddr {
	for _, h := range fs.Config.Current().Hosts {
		if h.Name == host && h.WakeMAC != "" {
			mac, _ := net.ParseMAC(h.WakeMAC) // validated with the configuration
			return mac
		}
	}
	return nil
}

// wake sends a Wake-on-LAN packet to the host on each of this host's LANs. There is no response. The host's next
// lease request shows that it is on.
func (fs *Fences) wake(host string) {
	mac := fs.wakeMAC(host)
	if mac == nil {
		return
	}
	fs.Log.Info("sending Wake-on-LAN packets", "host", host, "port", mac)
	for _, h := range fs.Config.Current().Hosts {
		if h.Name != fs.Self {
			continue
		}
		for _, address := range h.Addresses() {
			if err := sendMagic(lan.Interface(address), mac); err != nil {
				fs.Log.Warn("cannot send a Wake-on-LAN packet", "host", host, "lan", address, "error", err)
			}
		}
	}
}

func sendMagic(port string, to net.HardwareAddr) error {
	if port == "" {
		return errors.New("no interface has this address")
	}
	c, err := ether.Open(port)
	if err != nil {
		return err
	}
	defer c.Close()
	// Broadcast the packet, because the switches no longer know the port of a host that is switched off.
	broadcast := ether.Addr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	return c.Send(ether.Frame{
		Dst:       broadcast,
		Src:       c.Address(),
		EtherType: fence.MagicEtherType,
		Payload:   fence.MagicPacket(to),
	})
}

// askToSleep asks an idle host to switch itself off. The agent repeats the request while the host is reachable.
func (fs *Fences) askToSleep(ctx context.Context, a agent.PowerDown) {
	ctx, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	if fs.wakeMAC(a.Host) == nil || !fs.Reachable(ctx, a.Host) {
		return
	}
	err := fs.mayPowerDown(ctx, a)
	if err == nil {
		err = fs.SleepAt(ctx, a.Host)
	}
	if err != nil {
		fs.Log.Warn("cannot switch off an idle host", "host", a.Host, "error", err)
	}
}

// powerOffDelay delays the power-off, so that the response to the leader is sent first.
const powerOffDelay = time.Second

// Sleep switches this host off to save power, after the leader has moved its guests away. It refuses if the host could
// not be woken again.
func (fs *Fences) Sleep() error {
	if err := fs.maySleep(); err != nil {
		return api.Refusef("busy", "host %s stays on: %v", fs.Self, err)
	}
	time.AfterFunc(powerOffDelay, func() {
		if err := fs.maySleep(); err != nil {
			fs.Log.Warn("power saving was cancelled; this host stays on", "error", err)
			return
		}
		fs.Log.Warn("this host is idle and is switching itself off to save power")
		// Cut the power immediately, like a fence device.
		unix.Sync()
		if err := unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF); err != nil {
			fs.Log.Warn("this host cannot switch itself off", "error", err)
		}
	})
	return nil
}

// maySleep checks locally that this host may be switched off, instead of relying on the leader's request.
func (fs *Fences) maySleep() error {
	state, summary := fs.Loop.State(), fs.Loop.Summary()
	switch h := state.Hosts[fs.Self]; {
	case h.Sleep != plan.Emptying && h.Sleep != plan.Asleep: // the local state may lag behind the leader's
		return errors.New("the leader has not selected it for power saving")
	case summary.Leader:
		return errors.New("it is the leader")
	case len(summary.Instances) > 0:
		return fmt.Errorf("guest %s runs here", summary.Instances[0].Guest)
	}
	mac := fs.wakeMAC(fs.Self)
	if mac == nil {
		return errors.New("the configuration has no wake_mac for it, so it could not be switched on again")
	}
	if err := fence.ArmWakePort(mac); err != nil {
		return fmt.Errorf("cannot enable Wake-on-LAN, so it could not be switched on again: %w", err)
	}
	return nil
}
