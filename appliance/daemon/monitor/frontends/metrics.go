package frontends

import (
	"crypto/x509"
	"fmt"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/identity/trust"
	"bumpless/appliance/frontend/metrics"
)

func metricsSpec(d Deps) Spec {
	return Spec{
		Name:  metrics.Name,
		Ports: func(site config.Site) []config.ListenPort { return site.Management.Metrics.Ports() },
		Settings: func(site config.Site, host config.Host) (_ any, enabled bool, err error) {
			if !site.Management.Metrics.Enabled {
				return nil, false, nil
			}
			var s metrics.Settings
			if s.Identity, err = Identity(site, host); err == nil {
				s.CAs, err = readCAs(trust.FilesOf(site, d.Self).CA)
			}
			return s, true, err
		},
		Authenticate: d.scraper,
	}
}

// scraper returns the user whose certificate is in a token of the metrics' process. A certificate is no secret, and
// only that process has seen the proof of its key. So the token allows no request other than api.Identify.
func (d Deps) scraper(token string, r *api.Route) (api.Caller, error) {
	if r != api.Identify.Route {
		return api.Caller{}, api.Refusef("permission-denied", "the metrics may not send %s", r.Name)
	}
	text, err := readCAs(trust.FilesOf(d.Config.Current().Site, d.Self).CA)
	if err != nil {
		return api.Caller{}, fmt.Errorf("read the site's CA: %w", err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	leaf, err := metrics.ParseToken(token)
	if err == nil {
		_, err = leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	}
	if err != nil {
		return api.Caller{}, api.Refusef(api.InvalidCertificate, "invalid certificate: %v", err)
	}
	return d.AuthenticateCertificate(leaf)
}
