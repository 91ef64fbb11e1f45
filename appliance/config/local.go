package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
)

// DefaultHostFile is the default path of a host's local file.
const DefaultHostFile = "/etc/bumpless/host.yaml"

// Local is the host file: what a host needs to reach the cluster, and nothing else. All other settings
// are in the Raft log. `bumpless site create` and `bumpless site join` write the file.
type Local struct {
	// Version is the version of the file format and must be 1. Required.
	Version int `yaml:"version"`
	// Site is the substation's name. Required.
	Site string `yaml:"site"`
	// StateDir is this host's directory for data that must survive a reboot. Default /var/lib/bumpless.
	StateDir string `yaml:"state_dir"`
	// RunDir is this host's directory for sockets and other data that must not survive a reboot. It must be on a
	// tmpfs, and the path has at most 40 bytes. Default /run/bumpless.
	RunDir string `yaml:"run_dir"`
	// PKIDir is this host's directory for certificates and its private key. Default /etc/bumpless/pki.
	PKIDir string `yaml:"pki_dir"`
	// DiskDirs lists at most 16 directories or devices at which this host may write guests' disks, beside
	// state_dir/disks. A change needs a restart of the daemon. Default /guests, /srv/guests and
	// /var/lib/libvirt/images.
	DiskDirs []string `yaml:"disk_dirs"`
	// Peers lists 1 to 15 hosts from which the daemon fetches the configuration if it has none saved. Required.
	Peers []Peer `yaml:"peers"`
}

// Peer is the address of a host's control API.
type Peer struct {
	// Name is the host's name, as in its certificate. Required.
	Name string `yaml:"name"`
	// Addresses lists the host's IP addresses, 1 to 3. Required.
	Addresses []string `yaml:"addresses"`
	// APIPort is the TCP port of the host's API, the same on all its addresses. Required.
	APIPort int `yaml:"api_port"`
	// Witness is true if the host is a witness. The daemon takes no configuration from a witness. Default false.
	Witness bool `yaml:"witness"`
}

// Local returns the host file that belongs to the site.
func (s Site) Local() Local {
	l := Local{Version: s.Version, Site: s.Site, StateDir: s.StateDir, RunDir: s.RunDir, PKIDir: s.PKIDir}
	l.DiskDirs = s.DiskDirs
	for _, h := range s.Hosts {
		l.Peers = append(l.Peers, Peer{
			Name: h.Name, Addresses: h.ControlAddresses(), APIPort: h.APIPort, Witness: h.Role == Witness,
		})
	}
	return l
}

// On returns the site with the directories of the host file, which take precedence on that host.
func (s Site) On(l Local) Site {
	s.StateDir, s.RunDir, s.PKIDir, s.DiskDirs = l.StateDir, l.RunDir, l.PKIDir, l.DiskDirs
	return s
}

// Peer returns the named peer.
func (l Local) Peer(name string) (Peer, bool) {
	i := slices.IndexFunc(l.Peers, func(p Peer) bool { return p.Name == name })
	if i < 0 {
		return Peer{}, false
	}
	return l.Peers[i], true
}

// Socket returns the path of the unix socket on which the daemon serves the host's root user.
func (l Local) Socket() string { return filepath.Join(l.RunDir, "api.sock") }

// SocketPath returns the path of the daemon's unix socket; see Local.Socket.
func SocketPath(s Site) string { return Local{RunDir: s.RunDir}.Socket() }

// YAML returns the text of the host file.
func (l Local) YAML() []byte {
	const header = "# What this host needs to reach the cluster. Change all other settings with `bumpless config " +
		"edit`.\n"
	return append([]byte(header), encode(explicit(reflect.ValueOf(l), reflect.ValueOf(Local{})))...)
}

// ParseLocal parses and validates a host file; name is used in errors. The error joins one *Error for
// each invalid field.
func ParseLocal(name string, b []byte) (Local, error) {
	var l Local
	d, err := decode(name, b, &l)
	if err != nil {
		if _, siteErr := Parse(name, b); siteErr == nil {
			err = &Error{
				File:    name,
				Problem: "this is a site file; `bumpless site create` and `bumpless site join` write the host file",
			}
		}
		return Local{}, withKind("host file", err)
	}
	dirs := Site{StateDir: l.StateDir, RunDir: l.RunDir, PKIDir: l.PKIDir}
	dirs.defaults(d.has)
	l.StateDir, l.RunDir, l.PKIDir = dirs.StateDir, dirs.RunDir, dirs.PKIDir

	c := checker{document: d}
	c.local(l)
	c.must(len(l.Peers) >= 1 && len(l.Peers) <= maxHosts, "$.peers", "%d peers, want 1 to %d", len(l.Peers), maxHosts)
	seen := map[string]string{}
	for i, p := range l.Peers {
		at := fmt.Sprintf("$.peers[%d]", i)
		err := HostName(p.Name)
		c.must(err == nil, at+".name", "%v", err)
		c.unique(at+".name", "host", p.Name, seen)
		c.between(at+".api_port", p.APIPort, 1, 65535)
		c.must(len(p.Addresses) >= 1 && len(p.Addresses) <= 3, at+".addresses",
			"%d addresses, want 1 to 3", len(p.Addresses))
		for j, address := range p.Addresses {
			c.address(fmt.Sprintf("%s.addresses[%d]", at, j), address, seen)
		}
	}
	if err := errors.Join(c.found...); err != nil {
		return Local{}, withKind("host file", err)
	}
	return l, nil
}
