package doctor

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"bumpless/appliance/config"
)

// Identify returns the name that this machine has in the configuration.
func Identify(site config.Site) (string, error) {
	var e evidence
	for _, h := range site.Hosts {
		if _, err := os.Stat(filepath.Join(site.PKIDir, h.Name+".key")); err == nil {
			e.keys = append(e.keys, h.Name)
		}
	}
	addresses, _ := net.InterfaceAddrs() // on error, rely on the keys and the host name
	for _, a := range addresses {
		if n, ok := a.(*net.IPNet); ok {
			e.addresses = append(e.addresses, n.IP)
		}
	}
	e.hostname, _ = os.Hostname()
	return e.host(site)
}

// evidence holds the facts that indicate which host this machine is.
type evidence struct {
	keys      []string // hosts whose private keys are here
	addresses []net.IP
	hostname  string
}

// host returns the host that matches the evidence. It tries the private keys, the addresses and the host name, and uses
// the first that matches exactly one host.
func (e evidence) host(site config.Site) (string, error) {
	var addressed, named []string
	for _, h := range site.Hosts {
		if slices.ContainsFunc(h.Addresses(), e.has) {
			addressed = append(addressed, h.Name)
		}
		if h.Name == e.hostname {
			named = append(named, h.Name)
		}
	}
	for _, list := range [][]string{e.keys, addressed, named} {
		if len(list) == 1 {
			return list[0], nil
		}
	}
	var all []string
	for _, h := range site.Hosts {
		all = append(all, h.Name)
	}
	return "", fmt.Errorf("cannot identify this machine by its certificate, address or name: "+
		"pass --host NAME, one of %s", strings.Join(all, ", "))
}

func (e evidence) has(address string) bool {
	address, _, _ = strings.Cut(address, "%") // strip the IPv6 zone
	return slices.ContainsFunc(e.addresses, net.ParseIP(address).Equal)
}
