package bridge

import (
	"fmt"
	"time"

	"github.com/jsimonetti/rtnetlink/v2"
	"github.com/jsimonetti/rtnetlink/v2/driver"
	"golang.org/x/sys/unix"

	"bumpless/appliance/host/netcache"
)

// Inspect reads the bridge's state from the kernel. A missing bridge is not an error, and is reported in the State.
func Inspect(name string) (State, error) {
	links, err := interfaces()
	if err != nil {
		return State{Name: name}, fmt.Errorf("inspect bridge %s: %w", name, err)
	}
	s, settings := stateOf(name, links)
	if s.IsBridge {
		s.Firewall = inspectFirewall(name, settings)
	}
	return s, nil
}

type link = rtnetlink.LinkMessage

// cachedInterfaces serves the checks that are repeated for the daemon's whole life.
var cachedInterfaces = netcache.Cache[[]link]{Groups: unix.RTMGRP_LINK, Read: interfaces}

// interfaces returns the network interfaces in this process's network namespace.
func interfaces() ([]link, error) {
	conn, err := rtnetlink.Dial(nil)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	defer conn.Close()
	links, err := conn.Link.List()
	if err != nil {
		return nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	return links, nil
}

// centisecond is the unit of a bridge's timers in netlink (clock_t, USER_HZ).
const centisecond = 10 * time.Millisecond

func stateOf(name string, links []link) (State, driver.Bridge) {
	s, settings := State{Name: name}, driver.Bridge{}
	var index uint32
	for _, l := range links {
		if l.Attributes == nil || l.Attributes.Name != name {
			continue
		}
		s.Exists, s.Up, index = true, l.Flags&unix.IFF_UP != 0, l.Index
		if l.Attributes.Info != nil {
			if b, ok := l.Attributes.Info.Data.(*driver.Bridge); ok {
				s.IsBridge, settings = true, *b
			}
		}
	}
	if !s.IsBridge {
		return s, settings
	}
	s.STP = value(settings.StpState) != driver.BridgeStpStateDisabled
	s.ForwardDelay = time.Duration(value(settings.ForwardDelay)) * centisecond
	s.GroupForwardMask = value(settings.GroupFwdMask)
	s.VLANFiltering = value(settings.VlanFiltering) == driver.BridgeEnableEnabled
	for _, l := range links {
		if l.Attributes != nil && l.Attributes.Master != nil && *l.Attributes.Master == index {
			s.Ports = append(s.Ports, portOf(l))
		}
	}
	return s, settings
}

// value dereferences an optional netlink attribute. It returns the zero value if the kernel omitted the attribute.
func value[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

func portOf(l link) Port {
	p := Port{Name: l.Attributes.Name, Up: l.Flags&unix.IFF_UP != 0, Carrier: l.Flags&unix.IFF_LOWER_UP != 0}
	info := l.Attributes.Info
	if info == nil {
		return p
	}
	p.Tap = info.Kind == "tun"
	if port, ok := info.SlaveData.(*driver.BridgePort); ok {
		p.State = value(port.State)
	}
	return p
}
