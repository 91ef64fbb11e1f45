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
	"bumpless/ha/replicated"
	"bumpless/iec61850/ether"
	"bumpless/watchdog/fence"
)

// A server without a fence device switches itself off when nobody needs it, and is woken over the
// LANs.

// Wakes are the hosts that the others can switch on.
func (fs *Fences) Wakes() map[string]bool {
	list := map[string]bool{}
	for _, h := range fs.Config.Current().Hosts {
		list[h.Name] = fs.devices()[h.Name] != nil || h.WakeMAC != ""
	}
	return list
}

// wakeMAC of a host's port; nil for none.
func (fs *Fences) wakeMAC(host string) net.HardwareAddr {
	for _, h := range fs.Config.Current().Hosts {
		if h.Name == host && h.WakeMAC != "" {
			mac, _ := net.ParseMAC(h.WakeMAC) // the site file was checked
			return mac
		}
	}
	return nil
}

// wake a host by a magic packet in each LAN of this one. Nothing answers: the host's next lease
// says that it is on.
func (fs *Fences) wake(host string) {
	mac := fs.wakeMAC(host)
	if mac == nil {
		return
	}
	fs.Log.Info("wake a host over the LANs", "host", host, "port", mac)
	for _, h := range fs.Config.Current().Hosts {
		if h.Name != fs.Self {
			continue
		}
		for _, address := range h.Addresses() {
			if err := sendMagic(lan.Interface(address), mac); err != nil {
				fs.Log.Warn("wake a host over a LAN", "host", host, "lan", address, "error", err)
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
	everybody := ether.Addr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff} // no switch knows where a port is that is off
	return c.Send(ether.Frame{Dst: everybody, Src: c.Address(), EtherType: fence.MagicEtherType, Payload: fence.MagicPacket(to)})
}

// askToSleep has an idle host switch itself off. It is asked again while it answers.
func (fs *Fences) askToSleep(ctx context.Context, a agent.PowerDown) {
	ctx, cancel := context.WithTimeout(ctx, fenceWait)
	defer cancel()
	if fs.wakeMAC(a.Host) == nil || !fs.Answers(ctx, a.Host) {
		return
	}
	err := fs.mayPowerDown(ctx, a)
	if err == nil {
		err = fs.SleepAt(ctx, a.Host)
	}
	if err != nil {
		fs.Log.Warn("an idle host is not switched off", "host", a.Host, "error", err)
	}
}

// serverTimeout lets the answer leave before this host is off.
const answerWait = time.Second

// Sleep switches this host off, which the leader has emptied, if it can be woken again.
func (fs *Fences) Sleep() error {
	if err := fs.maySleep(); err != nil {
		return &api.Refusal{Code: "busy", Text: fmt.Sprintf("host %s stays on: %v", fs.Self, err)}
	}
	time.AfterFunc(answerWait, func() {
		if err := fs.maySleep(); err != nil {
			fs.Log.Warn("this host stays on", "error", err)
			return
		}
		fs.Log.Warn("nobody needs this host: it switches itself off")
		// At once, as a fence device does it. In an orderly shutdown the daemon ends first, and then
		// the watchdog would reset the host.
		unix.Sync()
		if err := unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF); err != nil {
			fs.Log.Warn("this host cannot switch itself off", "error", err)
		}
	})
	return nil
}

// maySleep trusts nobody's word for what this host can see itself.
func (fs *Fences) maySleep() error {
	state, view := fs.Loop.State(), fs.Loop.View()
	switch h := state.Hosts[fs.Self]; {
	case h.Sleep != replicated.Emptying && h.Sleep != replicated.Asleep: // its log may be a little behind
		return errors.New("it is not to sleep")
	case view.Leader:
		return errors.New("it leads the site")
	case len(view.Instances) > 0:
		return fmt.Errorf("guest %s runs here", view.Instances[0].Guest)
	}
	mac := fs.wakeMAC(fs.Self)
	if mac == nil {
		return errors.New("the site file has no wake_mac for it: nobody could switch it on again")
	}
	if err := fence.ArmWakePort(mac); err != nil {
		return fmt.Errorf("nobody could switch it on again: %w", err)
	}
	return nil
}
