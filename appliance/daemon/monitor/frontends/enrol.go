package frontends

import (
	"crypto/x509"
	"maps"
	"os"
	"slices"
	"sync"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/frontend"
	"bumpless/appliance/frontend/enrol"
	"bumpless/appliance/host/lan"
)

func enrolSpec() Spec {
	identity := sync.OnceValues(func() (frontend.Identity, error) { return selfSigned(&x509.Certificate{}) })
	return Spec{
		Name:     enrol.Name,
		NoAlarms: true,
		Settings: func(_ config.Site, host config.Host) (any, bool, error) {
			if host.Role != config.Server {
				return nil, false, nil
			}
			i, err := identity()
			return enrol.Settings{Identity: i, Interfaces: enrolInterfaces(host)}, true, err
		},
		Open: func(_ config.Site, host config.Host) (files []*os.File, err error) {
			for _, address := range slices.Sorted(maps.Keys(enrolInterfaces(host))) {
				f, err := lan.Socket("tcp", address, config.EnrolPort)
				if err != nil {
					return files, err
				}
				files = append(files, f)
			}
			return files, nil
		},
		Authenticate: func(_ string, r *api.Route) (api.Caller, error) {
			if !slices.Contains(api.EnrolmentRoutes, r) {
				return api.Anonymous, api.Refusef("permission-denied", "%s is not part of enrolment", r.Name)
			}
			return api.Anonymous, nil
		},
	}
}

// enrolInterfaces returns the interface index of each address on which the front end listens. It omits an address that
// the host lacks, so that the other addresses keep working.
func enrolInterfaces(host config.Host) map[string]int {
	indexes := map[string]int{}
	for _, address := range append(host.Addresses(), host.Management.Address) {
		if index := lan.InterfaceIndex(address); index != 0 {
			indexes[address] = index
		}
	}
	return indexes
}
