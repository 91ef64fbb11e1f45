package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
)

// Metrics configures the metrics for Prometheus.
type Metrics struct {
	// Enabled makes each host with a management address serve /metrics over HTTPS. The client needs a user's
	// certificate of the site; the role VIEWER is sufficient. Default false.
	Enabled bool `yaml:"enabled"`
	// Port is the TCP port, 0 to 65535. Default 0, which selects port 9443.
	Port int `yaml:"port"`
}

// Ports returns the port of the metrics, or nil if they are off.
func (m Metrics) Ports() []ListenPort {
	if !m.Enabled {
		return nil
	}
	return []ListenPort{{"tcp", cmp.Or(m.Port, 9443)}}
}

// SNMP configures the SNMPv3 agent.
type SNMP struct {
	// Enabled makes each host with a management address answer SNMPv3 requests and send traps. Default false.
	Enabled bool `yaml:"enabled"`
	// Port is the UDP port, 0 to 65535. Default 0, which selects port 161.
	Port int `yaml:"port"`
	// Contact is the value of sysContact, of at most 255 bytes. Default none.
	Contact string `yaml:"contact"`
	// Users lists 1 to 8 users. Each may read everything, and change nothing. Required if the agent is enabled.
	Users []SNMPUser `yaml:"users"`
	// Traps lists at most 4 receivers, to which every host sends the changes of the site's alarms. Default none.
	Traps []SNMPTrapReceiver `yaml:"traps"`
}

// SNMPUser is a user of the SNMP agent. Every message is authenticated and encrypted (authPriv).
type SNMPUser struct {
	// Name is the security name: 1 to 32 letters, digits, dots, hyphens and underscores. Required.
	Name string `yaml:"name"`
	// Authentication is sha256, sha384 or sha512. Default sha256.
	Authentication string `yaml:"authentication"`
	// AuthenticationFile is the absolute path of a file with the authentication passphrase, of 8 to 255 bytes. The file
	// must exist on every host with a management address, because the configuration holds no secrets. Required.
	AuthenticationFile string `yaml:"authentication_file"`
	// Privacy is aes128 or aes256. Default aes128.
	Privacy string `yaml:"privacy"`
	// PrivacyFile is like authentication_file, for the privacy passphrase. Required.
	PrivacyFile string `yaml:"privacy_file"`
}

// The protocols of an SNMPUser.
const (
	SNMPSHA256, SNMPSHA384, SNMPSHA512 = "sha256", "sha384", "sha512"
	SNMPAES128, SNMPAES256             = "aes128", "aes256"
)

// AuthenticationProtocol returns Authentication or its default.
func (u SNMPUser) AuthenticationProtocol() string { return cmp.Or(u.Authentication, SNMPSHA256) }

// PrivacyProtocol returns Privacy or its default.
func (u SNMPUser) PrivacyProtocol() string { return cmp.Or(u.Privacy, SNMPAES128) }

// SNMPTrapReceiver is a destination of traps.
type SNMPTrapReceiver struct {
	// Address is an IP address with an optional :PORT. The standard port is 162. Required.
	Address string `yaml:"address"`
	// User is the name of the entry in users whose passphrases protect the traps. Required.
	User string `yaml:"user"`
}

// AddrPort returns the address with its port. The result is not valid if the address is not.
func (r SNMPTrapReceiver) AddrPort() netip.AddrPort {
	if a, err := netip.ParseAddr(r.Address); err == nil {
		return netip.AddrPortFrom(a, 162)
	}
	a, _ := netip.ParseAddrPort(r.Address) // zero after an error
	return a
}

// Ports returns the port of the agent, or nil if it is off.
func (s SNMP) Ports() []ListenPort {
	if !s.Enabled {
		return nil
	}
	return []ListenPort{{"udp", cmp.Or(s.Port, 161)}}
}

const maxSNMPUsers, maxTrapReceivers = 8, 4

var snmpUserName = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,32}$`)

func (c *checker) stations(m Management) {
	c.between("$.management.metrics.port", m.Metrics.Port, 0, 65535)

	const at = "$.management.snmp"
	s, seen := m.SNMP, map[string]string{}
	c.between(at+".port", s.Port, 0, 65535)
	c.must(len(s.Contact) <= 255, at+".contact", "%d bytes, at most 255", len(s.Contact))
	c.must(len(s.Users) <= maxSNMPUsers && (len(s.Users) > 0 || !s.Enabled), at+".users", "%d users, want 1 to %d",
		len(s.Users), maxSNMPUsers)
	for i, u := range s.Users {
		at := fmt.Sprintf("%s.users[%d]", at, i)
		c.must(snmpUserName.MatchString(u.Name), at+".name", "%.60q, want 1 to 32 of a-z, A-Z, 0-9, ., - and _", u.Name)
		c.unique(at+".name", "user", u.Name, seen)
		c.oneOf(at+".authentication", u.AuthenticationProtocol(), SNMPSHA256, SNMPSHA384, SNMPSHA512)
		c.oneOf(at+".privacy", u.PrivacyProtocol(), SNMPAES128, SNMPAES256)
		c.path(at+".authentication_file", u.AuthenticationFile, maxPath)
		c.path(at+".privacy_file", u.PrivacyFile, maxPath)
	}
	c.must(len(s.Traps) <= maxTrapReceivers, at+".traps", "%d receivers, at most %d", len(s.Traps), maxTrapReceivers)
	for i, r := range s.Traps {
		at, a := fmt.Sprintf("%s.traps[%d]", at, i), r.AddrPort()
		c.must(a.Port() != 0 && !a.Addr().IsUnspecified() && !a.Addr().IsMulticast() && a.Addr().Zone() == "",
			at+".address", "%.60q, want the IP address of one machine, with an optional :PORT", r.Address)
		c.unique(at+".address", "receiver", a.String(), seen)
		c.must(slices.ContainsFunc(s.Users, func(u SNMPUser) bool { return u.Name == r.User }), at+".user",
			"%.60q is not in management.snmp.users", r.User)
	}
}
