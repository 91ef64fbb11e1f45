package config

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// IEC61850 configures the IEC 61850 server, with which each host reports the site's state as an IED.
type IEC61850 struct {
	// Enabled makes each host with a management address serve MMS. It needs client_ca_file or plain. Default false.
	Enabled bool `yaml:"enabled"`
	// Name is the start of each host's IED name, which ends with the host's number from numbers.hosts. It has 1 to 20
	// letters, digits and _, starts with a letter, and does not end with a digit. Default "", which selects BUMPLESS.
	Name string `yaml:"name"`
	// ClientCAFile is a PEM file on each host with the authorities that issue the clients' certificates, and optionally
	// their revocation lists. Default none: the host does not serve TLS, whose port is 3782.
	ClientCAFile string `yaml:"client_ca_file"`
	// Plain also serves MMS without TLS, on port 102. Everybody on the management network can then read the site's
	// state. Default false.
	Plain bool `yaml:"plain"`
	// DrainClients lists at most 16 clients that may drain a server and return it to service. An entry is the common
	// name of a client's certificate, or the IP address of a client without TLS. An address can be forged. Default
	// none: the server accepts no command.
	DrainClients []string `yaml:"drain_clients"`
	// GOOSE makes each server publish its state on the station bus.
	GOOSE OwnGOOSE `yaml:"goose"`
}

// OwnGOOSE configures the GOOSE stream that each server publishes for interlocking.
type OwnGOOSE struct {
	// Enabled starts the streams. They need neither the MMS server nor a management address. Default false.
	Enabled bool `yaml:"enabled"`
	// Address is the base of the destination addresses. Each server adds its number to the last byte. Default "", which
	// selects 01:0c:cd:01:01:00.
	Address string `yaml:"address"`
	// APPID is the base of the APPIDs, 0 to 16383. Each server adds its number. Default 0, which selects 16128 (3F00).
	APPID int `yaml:"appid"`
	// VLAN is the VLAN ID, 0 to 4094. Default 0: the frames have only a priority tag.
	VLAN int `yaml:"vlan"`
}

// OwnGOOSEBlock is the name of the control block of each server's own GOOSE stream.
const OwnGOOSEBlock = "gcbInterlock"

const maxDrainClients = 16

var iedName = regexp.MustCompile(`^[A-Za-z]([A-Za-z0-9_]{0,18}[A-Za-z_])?$`)

// Prefix returns the start of the hosts' IED names.
func (c IEC61850) Prefix() string { return cmp.Or(c.Name, "BUMPLESS") }

// Ports returns the ports of the MMS server. The port for TLS is first.
func (c IEC61850) Ports() (ports []ListenPort) {
	if c.Enabled && c.ClientCAFile != "" {
		ports = append(ports, ListenPort{"tcp", 3782})
	}
	if c.Enabled && c.Plain {
		ports = append(ports, ListenPort{"tcp", 102})
	}
	return ports
}

// Of returns the destination address and the APPID of the server with the given number. Both wrap around.
func (g OwnGOOSE) Of(number int) (address [6]byte, appID uint16) {
	base, _ := net.ParseMAC(cmp.Or(g.Address, "01:0c:cd:01:01:00")) // Parse has checked the address
	copy(address[:], base)
	address[5] += byte(number)
	return address, uint16(cmp.Or(g.APPID, 0x3f00)+number) & 0x3fff
}

func (c *checker) iec61850(s Site) {
	const at = "$.management.iec61850."
	m := s.Management.IEC61850
	c.must(!m.Enabled || len(m.Ports()) > 0, at+"client_ca_file",
		"missing: want the authority of the clients' certificates, or 'plain: true' for a server without TLS")
	c.must(m.Name == "" || iedName.MatchString(m.Name), at+"name",
		"%.60q, want 1 to 20 letters, digits and _, with a letter at the start and no digit at the end", m.Name)
	if m.ClientCAFile != "" {
		c.path(at+"client_ca_file", m.ClientCAFile, maxPath)
	}
	c.must(len(m.DrainClients) <= maxDrainClients, at+"drain_clients", "%d clients, at most %d",
		len(m.DrainClients), maxDrainClients)
	for i, client := range m.DrainClients {
		field := fmt.Sprintf("%sdrain_clients[%d]", at, i)
		c.must(client != "" && len(client) <= 64, field, "want a name of 1 to 64 bytes, or an IP address")
		if address, err := netip.ParseAddr(client); err == nil {
			c.must(m.Plain, field, "an IP address needs 'plain: true'")
			c.must(address.Unmap().String() == client, field, "write the address as %s", address.Unmap())
		}
	}
	if a := m.GOOSE.Address; a != "" {
		hw, err := net.ParseMAC(a)
		c.must(err == nil && len(hw) == 6 && hw[0]&1 == 1, at+"goose.address",
			"%.60q is not a multicast address, such as 01:0c:cd:01:01:00", a)
	}
	c.between(at+"goose.appid", m.GOOSE.APPID, 0, 0x3fff)
	c.between(at+"goose.vlan", m.GOOSE.VLAN, 0, 4094)

	// Only its reference identifies a stream, so a server's frames would pass for such a guest's frames.
	for _, g := range s.Guests {
		c.must(!m.GOOSE.Enabled || !slices.ContainsFunc(g.Streams, func(s Stream) bool {
			return strings.HasPrefix(s.GOOSE, m.Prefix()) && strings.HasSuffix(s.GOOSE, "$GO$"+OwnGOOSEBlock)
		}), at+"name",
			"guest %.60s has a stream with the reference of a server's own stream: choose another name", g.Name)
	}
}
