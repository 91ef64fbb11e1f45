package config

import (
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
)

// Fence is a device through which other hosts can read and switch a server's power. With a fence device, the
// guests of a server that loses power fail over immediately. Without one, they fail over after the failover delay.
type Fence struct {
	// Kind is ipmi (the server's BMC, by IPMI 2.0 over LAN), redfish (the BMC, by Redfish) or exec (your own
	// program, for example for a power strip or a relay). Default none: the server has no fence device.
	Kind string `yaml:"kind"`
	// Address is the IP address or DNS name of the device, with an optional :PORT. The standard ports are 623 for
	// ipmi and 443 for redfish. The other hosts must be able to reach it while this server is off. Required,
	// except for exec.
	Address string `yaml:"address"`
	// User is the account on the device, of at most 64 bytes (16 for ipmi). IPMI operator privileges are
	// sufficient. Required, except for exec.
	User string `yaml:"user"`
	// PasswordFile is the absolute path of a file with the account's password. The file must exist on every host,
	// because the configuration holds no secrets. Required, except for exec.
	PasswordFile string `yaml:"password_file"`
	// CAFile is the absolute path of a file with the certificate of a redfish device, or of the CA that signed it.
	// Default: the system's CAs.
	CAFile string `yaml:"ca_file"`
	// Insecure accepts any TLS certificate from a redfish device. Default false.
	Insecure bool `yaml:"insecure"`
	// Program is the absolute path of the program for kind exec. It is called as PROGRAM status|off|on HOST, and
	// must print on or off for status. Required for exec, and not allowed otherwise.
	Program string `yaml:"program"`
	// StayOff leaves a fenced server powered off. Default false: the server is powered on again, so that the site
	// regains its redundancy.
	StayOff bool `yaml:"stay_off"`
}

// Kinds of fence devices.
const (
	FenceIPMI    = "ipmi"
	FenceRedfish = "redfish"
	FenceExec    = "exec"
)

var fenceKinds = []string{FenceIPMI, FenceRedfish, FenceExec}

// domain matches a DNS host name.
var domain = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9.-]{0,251}[a-zA-Z0-9])?$`)

func (c *checker) fence(at string, h Host, seen map[string]string) {
	f := h.Fence
	if f == (Fence{}) {
		return
	}
	c.must(h.Role != Witness, at, "host %.60q is a witness: it runs no guests, so it needs no fence device", h.Name)
	c.must(slices.Contains(fenceKinds, f.Kind), at+".kind", "%.60q, want one of %v", f.Kind, fenceKinds)
	if f.Kind == FenceExec {
		c.path(at+".program", f.Program, maxPath)
		return
	}
	c.must(f.Program == "", at+".program", "allowed only for kind exec")
	c.must(fenceAddress(f.Address), at+".address",
		"%.100q, want an address or a name, with an optional :PORT", f.Address)
	// If two hosts shared a device, fencing could power off the wrong host and declare a running host dead.
	c.unique(at+".address", "fence device", f.Address, seen)
	c.must(f.User != "" && len(f.User) <= 64, at+".user", "want a user of 1 to 64 bytes")
	c.must(f.Kind != FenceIPMI || len(f.User) <= 16, at+".user", "%d bytes, IPMI allows at most 16", len(f.User))
	c.path(at+".password_file", f.PasswordFile, maxPath)
	if f.CAFile != "" {
		c.path(at+".ca_file", f.CAFile, maxPath)
	}
}

func fenceAddress(text string) bool {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port = text, "1"
	}
	n, err := strconv.Atoi(port)
	if err != nil || n < 1 || n > 65535 {
		return false
	}
	_, err = netip.ParseAddr(host)
	return err == nil || domain.MatchString(host)
}
