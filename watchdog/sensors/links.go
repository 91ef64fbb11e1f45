package sensors

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"bumpless/watchdog/health"
)

// Link is a network interface that the site uses.
type Link struct {
	Use       string // such as "LAN A"
	Interface string
	// Bus is true if the interface leads to the station bus. For a bridge, its uplink ports are checked.
	Bus bool
}

// links is a Source for the link state and the errors of network ports, read from sysfs
// (Documentation/ABI/testing/sysfs-class-net).
type links struct {
	root
	used func() []Link
	prp  prp
}

// newLinks returns the sensor source for the network links below the given root directory. With a test fixture as the
// root, it does not query the kernel's table of PRP nodes.
func newLinks(at root, used func() []Link) *links {
	l := &links{root: at, used: used}
	if at == "" {
		l.prp.nodes = prpNodes
	}
	return l
}

func (l *links) Name() string { return "links" }

func (l *links) Read(context.Context) (list []health.Observation, err error) {
	for _, u := range l.inUse() {
		dir := l.port(u.Interface)
		if u.Bus {
			list = append(list, l.bus(u)...)
			continue
		}
		list = append(list, l.carrier("lan_link", u.Use, dir)...)
		list = append(list, l.details(u.Use, dir)...)
	}
	if len(list) == 0 {
		return nil, absent("no network port reports its link state")
	}
	return list, nil
}

func (l *links) port(name string) string { return l.path("sys/class/net", name) }

// inUse returns the configured links. Without a configuration, it returns all ports that have had a link since boot.
// The other ports are assumed to be unused.
func (l *links) inUse() (list []Link) {
	if l.used != nil {
		return l.used()
	}
	for _, dir := range l.glob("sys/class/net/*") {
		if ups, ok := number(dir, "carrier_up_count"); ok && ups > 0 && exists(dir, "device") {
			list = append(list, Link{Use: "port", Interface: filepath.Base(dir)})
		}
	}
	return list
}

// down reports whether a port has no link. known is false if the kernel does not report the link state.
func down(dir string) (down, known bool) {
	switch text(dir, "carrier") {
	case "1":
		return false, true
	case "0":
		return true, true
	}
	// The carrier attribute cannot be read while a port is administratively down.
	return true, text(dir, "operstate") == "down"
}

func (l *links) carrier(rule, use, dir string) []health.Observation {
	down, known := down(dir)
	if !known {
		return nil
	}
	why := ""
	if down {
		why = "no link"
	}
	return []health.Observation{condition(rule, use+" ("+filepath.Base(dir)+")", why)}
}

// details returns a port's CRC error count. For a PRP, HSR or bonded interface it also checks each underlying port,
// because one of them may be down while the interface still has a link.
func (l *links) details(use, dir string) (list []health.Observation) {
	if n, ok := number(dir, "statistics/rx_crc_errors"); ok {
		list = append(list, health.Observation{
			Rule:      "link_errors",
			Component: use + " (" + filepath.Base(dir) + ")",
			Value:     n,
		})
	}
	if !isPRP(dir) && !strings.Contains(text(dir, "uevent"), "DEVTYPE=bond") {
		return list
	}
	list = append(list, l.prpNodesOf(use, dir)...)
	for _, leg := range lowers(dir) {
		list = append(list, l.carrier("lan_link", use+" leg", l.port(leg))...)
		list = append(list, l.details(use+" leg", l.port(leg))...)
	}
	return list
}

// lowers returns the names of the interfaces below the interface in dir, such as the ports of a bridge.
func lowers(dir string) (list []string) {
	for _, link := range glob(dir, "lower_*") {
		list = append(list, strings.TrimPrefix(filepath.Base(link), "lower_"))
	}
	return list
}

// bus checks the station bus, which has a link if at least one uplink port has. Guests' tap devices do not count.
func (l *links) bus(u Link) (list []health.Observation) {
	ports := []string{u.Interface}
	if exists(l.port(u.Interface), "bridge") {
		ports = lowers(l.port(u.Interface))
	}
	for i, p := range ports {
		if device, interlink := l.redBox(p); device != "" { // the PRP legs are the uplinks
			list = append(list, l.prpNodesOf(u.Use, l.port(device))...)
			legs := slices.DeleteFunc(lowers(l.port(device)), func(leg string) bool { return leg == interlink })
			for _, leg := range legs {
				list = append(list, l.carrier("lan_link", u.Use+" leg", l.port(leg))...)
			}
			ports = slices.Replace(slices.Clone(ports), i, i+1, legs...)
			break
		}
	}
	known, dead := 0, []string{}
	for _, p := range ports {
		dir := l.port(p)
		down, ok := down(dir)
		if !ok || exists(dir, "tun_flags") {
			continue
		}
		if known++; down {
			dead = append(dead, p)
		}
		list = append(list, l.details(u.Use, dir)...)
	}
	if known == 0 {
		return list
	}
	why := ""
	if len(dead) == known {
		why = "no link at " + strings.Join(dead, ", ")
	}
	return append(list, condition("bus_link", u.Use+" ("+u.Interface+")", why))
}
