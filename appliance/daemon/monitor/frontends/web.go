package frontends

import (
	"context"
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/frontend/web"
	"bumpless/appliance/identity/accounts"
	"bumpless/ha/replicated"
)

func webSpec(d Deps) Spec {
	return Spec{
		Name:  web.Name,
		Ports: func(site config.Site) []config.ListenPort { return site.Management.Web.Ports() },
		Settings: func(site config.Site, host config.Host) (any, bool, error) {
			if !site.Management.Web.Enabled {
				return nil, false, nil
			}
			identity, err := Identity(site, host)
			s := web.Settings{Identity: identity, Notice: site.Access.Notice}
			for _, h := range site.Hosts {
				if url := site.Management.Web.URL(h); url != "" && h.Name != host.Name {
					s.OtherPages = append(s.OtherPages, web.OtherPage{Host: h.Name, URL: url})
				}
			}
			return s, true, err
		},
		Authenticate: d.AuthenticateWeb,
	}
}

// WebLinks handles api.GetWebLink.
type WebLinks struct {
	Config      *config.Live
	Self        string
	Accounts    *accounts.Accounts
	Revocations func() replicated.Revocations
}

// Register adds the handler to mux.
func (w WebLinks) Register(mux *api.Mux) { api.Handle(mux, api.GetWebLink, w.link) }

func (w WebLinks) link(_ context.Context, by api.Caller, _ api.Nothing) (api.WebLink, error) {
	site := w.Config.Current().Site
	host, _ := site.Host(w.Self) // a removed host has no address
	url := site.Management.Web.URL(host)
	if url == "" {
		return api.WebLink{}, api.Refusef("wrong-host",
			"host %s serves no web page: set management.web.enabled and the host's management.address", w.Self)
	}
	identity, err := Identity(site, host)
	if err != nil {
		return api.WebLink{}, err
	}
	// A handler does not learn the caller's certificate, so every revocation ends the sessions that links have started.
	revoked := w.Revocations()
	secret := w.Accounts.NewLink(by, func() bool { return slices.Equal(revoked, w.Revocations()) })
	return api.WebLink{
		URL: url + "/", Fingerprint: identity.Fingerprint(), User: by,
		Link: url + "/login?link=" + secret, ValidS: int(accounts.LinkLifetime.Seconds()),
	}, nil
}
