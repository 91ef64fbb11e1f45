package config

import (
	"fmt"
	"net/netip"
)

// Management configures the front ends, through which control centres and browsers see the site. Each front end is off
// by default. A front end that listens runs on every host that has a management address.
type Management struct {
	// NTP lists the IP addresses of at most 4 NTP servers. An appliance sets its clock from them unless ptp.client is
	// true. Other hosts use the time service of their operating system. Default none.
	NTP []string `yaml:"ntp"`
	// Router is the IP address of the router in the management network. An appliance uses it as its default route.
	// Default none: an appliance reaches only its own subnets.
	Router string `yaml:"router"`
	// TLS is the certificate of the front ends that serve TLS.
	TLS ServerCertificate `yaml:"tls"`
	// Web configures the web page.
	Web Web `yaml:"web"`
	// Metrics configures the metrics for Prometheus.
	Metrics Metrics `yaml:"metrics"`
	// SNMP configures the SNMPv3 agent and its traps.
	SNMP SNMP `yaml:"snmp"`
	// Syslog sends alarms and the audit trail to a syslog server.
	Syslog Syslog `yaml:"syslog"`
	// Webhook posts alarms to an HTTPS server.
	Webhook Webhook `yaml:"webhook"`
	// IEC61850 configures the IEC 61850 server and the servers' own GOOSE streams.
	IEC61850 IEC61850 `yaml:"iec61850"`
}

// HostManagement connects a host to the management network.
type HostManagement struct {
	// Address is the host's IP address in the management network, on which its front ends listen. It may equal
	// lan_a or lan_b on a host without a separate port. Default none: no front end listens on this host.
	Address string `yaml:"address"`
}

// EnrolPort is the TCP port of the enrolment front end, on a server's LAN and management addresses.
const EnrolPort = 7003

// RaftPort is the TCP and UDP port for Raft and leases on all the addresses of a host.
const RaftPort = 7001

// A ListenPort is a port on the management address.
type ListenPort struct {
	// Protocol is tcp or udp.
	Protocol string
	Number   int
}

// ManagementPorts returns the ports on which the enabled front ends listen.
func (s Site) ManagementPorts() (ports []ListenPort) {
	ports = append(ports, s.Management.Web.Ports()...)
	ports = append(ports, s.Management.Metrics.Ports()...)
	ports = append(ports, s.Management.SNMP.Ports()...)
	ports = append(ports, s.Management.IEC61850.Ports()...)
	return ports
}

// NTPServers returns the NTP servers from which the hosts get their time. It returns none if they use PTP.
func (s Site) NTPServers() []string {
	if s.PTP.Client {
		return nil
	}
	return s.Management.NTP
}

const maxNTPServers = 4

func (c *checker) management(s Site) {
	m := s.Management
	c.must(len(m.NTP) <= maxNTPServers, "$.management.ntp", "%d servers, at most %d", len(m.NTP), maxNTPServers)
	for i, server := range m.NTP {
		c.plainAddress(fmt.Sprintf("$.management.ntp[%d]", i), server)
	}
	if m.Router != "" {
		c.plainAddress("$.management.router", m.Router)
	}
	c.web(m)
	c.stations(m)
	c.syslog("$.management.syslog", m.Syslog)
	c.webhook("$.management.webhook", m.Webhook)
	c.iec61850(s)

	seen := map[string]string{}
	for _, p := range s.ManagementPorts() {
		c.unique("$.management", p.Protocol+" port", fmt.Sprint(p.Number), seen)
		c.must(p != ListenPort{"tcp", EnrolPort}, "$.management", "port %d is the port for enrolment", EnrolPort)
		for _, h := range s.Hosts {
			c.must(p.Number != RaftPort && p.Number != h.APIPort, "$.management",
				"port %d is the port for Raft or the api_port of host %.60q", p.Number, h.Name)
		}
	}
}

// plainAddress checks for an IP address without a zone. A zone can hold any text.
func (c *checker) plainAddress(field, value string) {
	a, err := netip.ParseAddr(value)
	c.must(err == nil && a.Zone() == "", field, "%.60q, want an IP address", value)
}

func (c *checker) hostManagement(at string, h Host, seen map[string]string) {
	if a := h.Management.Address; a != "" && a != h.LanA && a != h.LanB {
		c.address(at+".address", a, seen)
	}
}
