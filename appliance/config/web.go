package config

import (
	"cmp"
	"net"
	"strconv"
	"strings"
)

// Web configures the web page.
type Web struct {
	// Enabled makes each host with a management address serve the web page over HTTPS. Users log in with an account
	// from users, or with a link from `bumpless site web`. Default false.
	Enabled bool `yaml:"enabled"`
	// Port is the TCP port, 0 to 65535. Default 0, which selects port 443.
	Port int `yaml:"port"`
}

// ServerCertificate names the files with which a host identifies itself on its management address. The files have the
// same paths on every host, and may be replaced at any time.
type ServerCertificate struct {
	// CertFile is a PEM file with the host's certificate from the utility's own authority, followed by any intermediate
	// certificates. It must not be the host's certificate from pki_dir. Default none: each host generates a self-signed
	// certificate, whose fingerprint `bumpless site web` prints.
	CertFile string `yaml:"cert_file"`
	// KeyFile is the PEM file with the private key. Required with cert_file.
	KeyFile string `yaml:"key_file"`
}

// Ports returns the port of the web page, or nil if the page is off.
func (w Web) Ports() []ListenPort {
	if !w.Enabled {
		return nil
	}
	return []ListenPort{{"tcp", cmp.Or(w.Port, 443)}}
}

// URL returns the address of a host's web page without a trailing slash, or "" if the host serves none.
func (w Web) URL(h Host) string {
	if !w.Enabled || h.Management.Address == "" {
		return ""
	}
	address := net.JoinHostPort(h.Management.Address, strconv.Itoa(w.Ports()[0].Number))
	return "https://" + strings.TrimSuffix(address, ":443")
}

func (c *checker) web(m Management) {
	c.between("$.management.web.port", m.Web.Port, 0, 65535)
	if m.TLS != (ServerCertificate{}) {
		c.path("$.management.tls.cert_file", m.TLS.CertFile, 255)
		c.path("$.management.tls.key_file", m.TLS.KeyFile, 255)
	}
}
