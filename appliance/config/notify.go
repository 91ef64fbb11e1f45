package config

import (
	"net"
	"net/url"
	"regexp"
)

// Syslog configures the syslog server to which every host sends alarms and its audit trail, in the format of RFC 5424
// over TLS. An appliance also sends its system log.
type Syslog struct {
	// Server is the ADDRESS:PORT or NAME:PORT of the server, such as 10.1.0.9:6514. Default none: nothing is sent.
	Server string `yaml:"server"`
	// CAFile is the absolute path of a file with the certificates of the CAs that may sign the server's certificate.
	// Default: the server needs a certificate from `bumpless pki issue NAME LOG` that is not revoked.
	CAFile string `yaml:"ca_file"`
	// ServerName is the DNS name or the address that the server's certificate must contain. Default: the address or
	// name in server.
	ServerName string `yaml:"server_name"`
	// CertFile is the absolute path of a file with the certificate that the host presents to the server. It must not
	// come from the site's CA. Default: each host makes a self-signed certificate.
	CertFile string `yaml:"cert_file"`
	// KeyFile is the absolute path of a file with the key of cert_file. Required with cert_file.
	KeyFile string `yaml:"key_file"`
}

// Webhook configures the HTTPS server to which every host posts each alarm that is raised or cleared.
type Webhook struct {
	// URL is the https URL of the receiver, of at most 1024 bytes. It must contain no secret, because every user can
	// read the configuration. Default none: nothing is posted.
	URL string `yaml:"url"`
	// CAFile is the absolute path of a file with the certificates of the CAs that may sign the receiver's
	// certificate. Default: the system's CAs.
	CAFile string `yaml:"ca_file"`
	// TokenFile is the absolute path of a file with a bearer token for the Authorization header. The file must exist
	// on every host. Default none.
	TokenFile string `yaml:"token_file"`
}

// Contact configures a host's fail-safe alarm contact: an output that is active only while the daemon works and no
// urgent alarm stands.
type Contact struct {
	// Device is a serial port whose DTR line is the output, such as /dev/ttyS1, or a GPIO chip, such as
	// /dev/gpiochip0. It must not be a console. Default none: the host has no contact.
	Device string `yaml:"device"`
	// Line is the number of the line on a GPIO chip, 0 to 65535. Default 0.
	Line int `yaml:"line"`
	// Toggle makes the output change its level every 250 ms instead of staying high, for a watchdog relay that drops
	// when the pulses stop. A GPIO chip requires it, because a GPIO line can keep its level after its process has
	// died. Default false.
	Toggle bool `yaml:"toggle"`
}

var gpioChip = regexp.MustCompile(`^/dev/gpiochip[0-9]+$`)

// GPIO reports whether the device is a GPIO chip.
func (c Contact) GPIO() bool { return gpioChip.MatchString(c.Device) }

func (c *checker) optionalPath(at, path string) {
	if path != "" {
		c.path(at, path, maxPath)
	}
}

func (c *checker) syslog(at string, s Syslog) {
	if s == (Syslog{}) {
		return
	}
	_, _, err := net.SplitHostPort(s.Server)
	c.must(err == nil && fenceAddress(s.Server), at+".server", "%.100q, want ADDRESS:PORT, such as 10.1.0.9:6514",
		s.Server)
	c.must(s.ServerName == "" || domain.MatchString(s.ServerName) || net.ParseIP(s.ServerName) != nil,
		at+".server_name", "%.100q, want a DNS name or an address", s.ServerName)
	c.optionalPath(at+".ca_file", s.CAFile)
	if s.CertFile != "" || s.KeyFile != "" {
		c.path(at+".cert_file", s.CertFile, maxPath)
		c.path(at+".key_file", s.KeyFile, maxPath)
	}
}

func (c *checker) webhook(at string, w Webhook) {
	if w == (Webhook{}) {
		return
	}
	// The messages do not quote the URL, because it may contain a password.
	u, err := url.Parse(w.URL)
	valid := err == nil && u.Scheme == "https" && u.Hostname() != "" && len(w.URL) <= 1024
	c.must(valid, at+".url", "want an https URL of at most 1024 bytes")
	c.must(!valid || u.User == nil, at+".url", "must not contain a user or a password: use token_file")
	c.optionalPath(at+".ca_file", w.CAFile)
	c.optionalPath(at+".token_file", w.TokenFile)
}

func (c *checker) contact(at string, h Host) {
	k := h.Contact
	if k == (Contact{}) {
		return
	}
	c.path(at+".device", k.Device, maxPath)
	c.must(k.Device != h.Console.Device, at+".device", "%.60q is the host's console: use another port", k.Device)
	c.must(k.Line >= 0 && k.Line <= 65535, at+".line", "%d, want 0 to 65535", k.Line)
	c.must(k.Line == 0 || k.GPIO(), at+".line", "allowed only for a GPIO chip, such as /dev/gpiochip0")
	c.must(k.Toggle || !k.GPIO(), at+".toggle",
		"a GPIO line can keep its level after the daemon has died: set toggle, and connect a watchdog relay")
}
