package frontends

import (
	"fmt"
	"os"
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/frontend/ied"
	"bumpless/iec61850/ether"
)

func mmsSpec(d Deps) Spec {
	return Spec{
		Name:     ied.ServerName,
		Ports:    func(site config.Site) []config.ListenPort { return site.Management.IEC61850.Ports() },
		Settings: mmsSettings,
		// The token is the client's name, which only the process has verified. So it must open as little as possible.
		Authenticate: func(client string, r *api.Route) (api.Caller, error) {
			allowed := d.Config.Current().Management.IEC61850.DrainClients
			if !slices.Contains(allowed, client) || r != api.Drain.Route && r != api.Resume.Route {
				return api.Anonymous, api.Refusef("permission-denied",
					"only the clients in management.iec61850.drain_clients may drain and resume, and nothing else")
			}
			// No account can have this name, so the client cannot get an account's role.
			return api.Caller{Name: client + "@" + ied.ServerName, Role: api.Operator}, nil
		},
	}
}

func mmsSettings(site config.Site, host config.Host) (_ any, enabled bool, err error) {
	c := site.Management.IEC61850
	s := ied.Settings{Device: ied.DeviceOf(site, host), DrainClients: c.DrainClients}
	if !c.Enabled || s.Number == 0 || c.ClientCAFile == "" {
		return s, c.Enabled && s.Number != 0, nil
	}
	authorities, err := readSmallFile(c.ClientCAFile)
	if err != nil {
		return nil, true, fmt.Errorf("cannot read management.iec61850.client_ca_file: %w", err)
	}
	if s.Identity, err = Identity(site, host); err != nil {
		return nil, true, err
	}
	s.ClientCA = string(authorities)
	_, err = s.TLS() // rejects an empty file, and a file with a key that the process must not get
	return s, true, err
}

func gooseSpec() Spec {
	return Spec{
		Name: ied.PublisherName,
		Settings: func(site config.Site, host config.Host) (any, bool, error) {
			d := ied.DeviceOf(site, host)
			d.Drain, d.TimeSource = false, "" // the stream does not show them, so their change must not interrupt it
			return d, d.GOOSE != nil && d.Number != 0, nil
		},
		Open: func(_ config.Site, host config.Host) ([]*os.File, error) {
			socket, err := ether.OpenSender(host.BusBridge)
			if err != nil {
				return nil, err
			}
			return []*os.File{socket}, nil
		},
	}
}
