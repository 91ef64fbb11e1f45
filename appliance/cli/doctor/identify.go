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

// Identify finds this machine in the site file.
func Identify(site config.Site) (string, error) {
	var e evidence
	for _, h := range site.Hosts {
		if _, err := os.Stat(filepath.Join(site.PKIDir, h.Name+".key")); err == nil {
			e.keys = append(e.keys, h.Name)
		}
	}
	addresses, _ := net.InterfaceAddrs() // none: the keys and the name are left
	for _, a := range addresses {
		if n, ok := a.(*net.IPNet); ok {
			e.addresses = append(e.addresses, n.IP)
		}
	}
	e.hostname, _ = os.Hostname()
	return e.host(site)
}

// evidence of which host this machine is.
type evidence struct {
	keys      []string // hosts whose private keys are here
	addresses []net.IP
	hostname  string
}

// host is the one whose key is here, or whose address, or whose name: the first of
// these that fits one host only.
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
	return "", fmt.Errorf("which host is this machine? It has no host's certificate, address or name, or those of several: say --host NAME, one of %s", strings.Join(all, ", "))
}

func (e evidence) has(address string) bool {
	address, _, _ = strings.Cut(address, "%") // a zone
	return slices.ContainsFunc(e.addresses, net.ParseIP(address).Equal)
}
