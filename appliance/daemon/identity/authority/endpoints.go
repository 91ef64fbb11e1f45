package authority

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/identity/login"
	"bumpless/appliance/identity/pki"
	"bumpless/ha/replicated"
	"bumpless/migrate/link"
)

// Register adds the service's handlers to mux.
func (s *Service) Register(mux *api.Mux) {
	api.Handle(mux, api.GetCertificates, api.IgnoreRequest(s.status))
	api.Handle(mux, api.RenewCertificate, s.renewHost)
	api.Handle(mux, api.RotateCA, api.IgnoreCaller(s.rotate))
	api.Handle(mux, api.IssueCertificate, api.IgnoreCaller(s.issueClient))
	api.Handle(mux, api.GetProfile, api.IgnoreRequest(func(context.Context) (api.Profile, error) {
		return s.profile(), nil
	}))
	api.Handle(mux, api.PeerCredentials, api.FromHost(s.exchangeWith))
	api.Handle(mux, api.PeerRenew, api.IgnoreCaller(s.renewCaller))
	api.Handle(mux, api.PeerCAKey, api.IgnoreRequest(s.exportKey))
	api.Handle(mux, api.GetLoginKey, api.IgnoreRequest(func(ctx context.Context) (api.Signed, error) {
		return s.logins.Key(ctx)
	}))
	api.Handle(mux, api.LogInLaptop, func(ctx context.Context, _ api.Caller, r api.SealedLogin) (api.Signed, error) {
		return s.logins.LogIn(ctx, r)
	})
}

var errOffline = api.Refusef(replicated.NotAllowed,
	"the site has an offline CA: issue the certificate there, and copy it into the host's pki_dir")

func (s *Service) status(ctx context.Context) (api.Certificates, error) {
	ms := s.exchange(ctx)
	cas, c := s.Trust.CAs(), api.Certificates{Online: pki.Renews(s.own())}
	for _, ca := range cas.All() {
		c.CAs = append(c.CAs, api.CA{
			Fingerprint: pki.Fingerprint(ca), ExpiresAtMs: ca.NotAfter.UnixMilli(),
			Retired: !slices.Contains(cas.Active(), ca),
		})
	}
	for _, host := range slices.Sorted(maps.Keys(ms)) {
		h, m := api.HostCertificate{Host: host}, ms[host]
		if m.err != nil {
			h.Error = m.err.Error()
		} else {
			h.Serial, h.Renewals = link.Renewal(m.cert)
			h.ExpiresAtMs, h.Signs = m.cert.NotAfter.UnixMilli(), m.signs
		}
		c.Hosts = append(c.Hosts, h)
	}
	if c.Online && len(cas.Active()) > 1 {
		c.Waiting = cmp.Or(ms.waiting(), "the old CA is about to be retired")
	}
	return c, nil
}

func (s *Service) renewHost(ctx context.Context, by api.Caller, r api.RenewRequest) (api.Accepted, error) {
	if _, err := s.Trust.Caller(r.Host); err != nil {
		return api.Accepted{}, api.Refusef(replicated.NotFound, "the site has no host %.60q", r.Host)
	}
	switch {
	case !pki.Renews(s.own()):
		return api.Accepted{}, errOffline
	case r.Host != s.Self && (by.IsHost() || !pki.IsServer(s.own())):
		return api.Accepted{}, api.Refusef(replicated.NotAllowed, "send the request to a server, or to host %s", r.Host)
	case r.Host != s.Self:
		return api.RenewCertificate.Call(ctx, s.Peer(r.Host), r)
	case r.DryRun:
		return api.Accepted{Text: "would give host " + s.Self + " a new key and a new certificate"}, nil
	}
	ms := s.exchange(ctx)
	if len(s.Trust.CAs().Active()) > 1 && ms.lacking(func(m member) bool { return m.trusts }) != "" {
		return api.Accepted{}, api.Refusef(replicated.NotAllowed,
			"the rotation of the CA will renew every certificate, but %s", ms.waiting())
	}
	if err := s.renew(ctx, ms); err != nil {
		return api.Accepted{}, fmt.Errorf("host %s keeps its certificate: %w", s.Self, err)
	}
	return api.Accepted{Text: fmt.Sprintf("host %s has a new key, and a certificate until %s", s.Self,
		s.own().NotAfter.UTC().Format(time.DateOnly))}, nil
}

func (s *Service) rotate(ctx context.Context, r api.RotateRequest) (api.Accepted, error) {
	ms := s.exchange(ctx) // another server may have begun a rotation
	_, noKey := s.ca.Issuer()
	switch {
	case !pki.Renews(s.own()):
		return api.Accepted{}, errOffline
	case len(s.Trust.CAs().Active()) > 1 && !ms.keyLost():
		newest := pki.Fingerprint(s.Trust.CAs().Newest())
		return api.Accepted{Text: "an earlier rotation continues; the new CA is " + newest}, nil
	case noKey != nil:
		return api.Accepted{}, api.Refusef(replicated.NotAllowed,
			"host %s does not have the CA's key: pass --host with a server that has it", s.Self)
	case r.DryRun:
		return api.Accepted{Text: "would create a new CA, renew every host's certificate, and retire the old CA"}, nil
	}
	if err := s.change(s.ca.Rotate); err != nil {
		return api.Accepted{}, err
	}
	s.wakeUp()
	return api.Accepted{Text: "the new CA is " + pki.Fingerprint(s.Trust.CAs().Newest())}, nil
}

func (s *Service) issueClient(_ context.Context, r api.IssueRequest) (api.Issued, error) {
	if _, isHost := s.Config.Current().Host(r.Name); isHost {
		return api.Issued{}, api.Refusef(replicated.NotAllowed, "%s is the name of a host: choose another name", r.Name)
	}
	cert, err := s.ca.IssueClient([]byte(r.Request), r.Name, r.Role)
	if err != nil {
		return api.Issued{}, api.Refusef(replicated.NotAllowed, "%v", err)
	}
	return api.Issued{Certificate: string(cert), CAs: string(s.Trust.CAs().PEM())}, nil
}

// Adopt makes the records, backups and accounts of a former site verifiable. text has the certificates of its CAs. With
// an offline CA, Adopt does nothing.
func (s *Service) Adopt(text []byte) error {
	former, err := pki.ParseTrust(text)
	if err != nil || !pki.Renews(s.own()) {
		return err
	}
	defer s.wakeUp()
	return s.change(func() error { return s.ca.Adopt(former) })
}

func (s *Service) exchangeWith(_ context.Context, host string, c api.HostCredentials) (api.HostCredentials, error) {
	err := s.learn(host, c)
	return s.credentials(), err
}

// caller returns the certificate of the host that has sent a request. The connection may be older than a renewal.
func (s *Service) caller(ctx context.Context) (*x509.Certificate, error) {
	c := api.CertificateOf(ctx)
	if c == nil || pki.RoleOf(c) != pki.HostRole {
		return nil, api.Refusef(replicated.NotAllowed, "this request needs a host's certificate")
	}
	return c, s.Trust.CheckRenewal(c)
}

func (s *Service) renewCaller(ctx context.Context, request api.PEM) (api.PEM, error) {
	old, err := s.caller(ctx)
	if err != nil {
		return api.PEM{}, err
	}
	cert, err := s.ca.Renew([]byte(request.Text), old)
	return api.PEM{Text: string(cert)}, err
}

func (s *Service) exportKey(ctx context.Context) (api.PEM, error) {
	to, err := s.caller(ctx)
	if err != nil {
		return api.PEM{}, err
	}
	keys, err := s.ca.ExportKeys(to)
	return api.PEM{Text: string(keys)}, err
}

func (s *Service) profile() api.Profile {
	site := s.Config.Current().Site
	site.Hosts = slices.DeleteFunc(slices.Clone(site.Hosts), func(h config.Host) bool {
		_, err := s.Trust.Caller(h.Name)
		return err != nil
	})
	return api.Profile{
		Site: site.Site, CAs: string(s.Trust.CAs().PEM()), Hosts: api.ProfileHosts(site), HasLeader: s.HasLeader(),
	}
}

// issueLogin returns a certificate for a laptop that has sent a password, or has proved the key of a certificate.
func (s *Service) issueLogin(ctx context.Context, r login.Request) (cert []byte, err error) {
	if r.Renews == nil {
		account, err := s.CheckPassword(ctx, r.Credentials)
		if err != nil {
			return nil, err
		}
		s.files.Lock()
		defer s.files.Unlock()
		return s.ca.IssueLogin(r.Request, account)
	}
	// The certificate is not verified yet, so the refusal does not reveal whether an account exists.
	if !pki.IsLogin(r.Renews) || s.Now().After(r.Renews.NotAfter) || s.Trust.CheckRevoked(r.Renews) != nil ||
		pki.CheckLogin(r.Renews, s.Config.Current().Site) != nil {
		return nil, errLoginEnded
	}
	s.files.Lock()
	defer s.files.Unlock()
	if cert, err = s.ca.Renew(r.Request, r.Renews); err != nil {
		s.Log.Info("cannot renew a login", "error", err)
		return nil, errLoginEnded
	}
	return cert, nil
}

var errLoginEnded = api.Refusef(api.InvalidCertificate,
	"your login has expired or was revoked, or your account was changed: run `bumpless user login`")
