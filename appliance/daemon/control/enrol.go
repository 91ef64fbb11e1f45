package control

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/identity/trust"
	"bumpless/appliance/identity/enrolment"
	"bumpless/appliance/identity/pki"
	"bumpless/ha/replicated"
	"bumpless/migrate/link"
)

// getOffer handles api.GetOffer.
func (b *Backend) getOffer(ctx context.Context, request api.Signed) (api.Signed, error) {
	j, err := b.openJoin(ctx, api.GetOffer.Route, request)
	if err != nil {
		return api.Signed{}, err
	}
	if refused := j.state.CheckToken(j.token, time.Now().UnixMilli()); refused != nil && j.token.UsedBy == "" {
		return api.Signed{}, cluster.Refusal(refused)
	}
	offer := enrolment.Offer{
		Release: b.Release, Local: j.site.On(b.Config.Current().Local()).Local(),
		Server: addressesOf(b.Config.Host(b.Self)),
		Role:   string(j.token.Role), Used: j.token.UsedBy != "", OfflineCA: j.token.Seal == "",
	}
	for _, h := range j.site.Hosts {
		offer.Hosts = append(offer.Hosts, addressesOf(h))
		if j.state.IsMember(h.Name) {
			offer.Members = append(offer.Members, h.Name)
		}
	}
	if h, ok := j.site.Host(cmp.Or(j.token.UsedBy, j.token.Replaces)); ok {
		offer.Host = &h
	}
	return j.server.Answer(request, offer)
}

// getRelease returns the handler of api.GetRelease. read returns a part of this host's release.
func (b *Backend) getRelease(
	read func(context.Context, api.Caller, api.ReadBundleRequest) (api.ReleasePart, error),
) func(context.Context, api.Caller, api.Signed) (api.ReleasePart, error) {
	return func(ctx context.Context, by api.Caller, request api.Signed) (api.ReleasePart, error) {
		j, err := b.openJoin(ctx, api.GetRelease.Route, request)
		if err != nil {
			return api.ReleasePart{}, err
		}
		if refused := j.state.CheckToken(j.token, time.Now().UnixMilli()); refused != nil {
			return api.ReleasePart{}, cluster.Refusal(refused)
		}
		return read(ctx, by, api.ReadBundleRequest{Offset: j.Offset})
	}
}

// addressesOf returns the settings that a machine needs to reach host h.
func addressesOf(h config.Host) config.Host {
	return config.Host{
		Name: h.Name, LanA: h.LanA, LanB: h.LanB, BusAddress: h.BusAddress, Management: h.Management, APIPort: h.APIPort,
	}
}

// joining is an authenticated request of a machine with a token, and the state against which it is checked.
type joining struct {
	enrolment.Request
	token  replicated.Token
	state  replicated.State
	site   config.Site
	server enrolment.Server
}

func (b *Backend) openJoin(ctx context.Context, route *api.Route, request api.Signed) (j joining, err error) {
	// This host has created the token, so its own state has it. A stranger thus causes no request to the leader.
	var hash string
	j.Request, err = enrolment.Open(route, request, func(h string) bool {
		_, known := b.Loop.State().Token(h)
		hash = h
		return known
	})
	if err != nil {
		return j, err
	}
	if j.state, err = b.Cluster.StateForRequest(ctx); err != nil {
		return j, err
	}
	var known bool
	if j.token, known = j.state.Token(hash); !known || j.token.By.Via != b.Self || !b.ownTokens().confirm(j.token) {
		return j, enrolment.ErrUnknownToken
	}
	if j.site, err = b.newestConfig(j.state); err != nil {
		return j, err
	}
	j.server, err = b.enrolmentServer()
	return j, cmp.Or(err, checkCreator(j.site, j.token))
}

// join handles api.Join. It starts again if the configuration changes meanwhile, as when two machines join at once.
func (b *Backend) join(ctx context.Context, request api.Signed) (response api.Signed, err error) {
	for range maxEditAttempts {
		var j joining
		if j, err = b.openJoin(ctx, api.Join.Route, request); err != nil {
			break
		}
		var certificate string
		if certificate, err = b.admit(ctx, j); err == nil {
			return j.server.Answer(request, enrolment.Welcome{Certificate: certificate, CAs: string(j.server.CAs)})
		}
		if r, refused := errors.AsType[*api.Refusal](err); !refused || r.Code != string(replicated.Stale) {
			break
		}
	}
	return api.Signed{}, err
}

// admit makes the machine a member unless it has joined already, and returns its certificate.
func (b *Backend) admit(ctx context.Context, j joining) (string, error) {
	key, err := requestedKey(j.CSR)
	if err != nil {
		return "", err
	}
	if c, err := parseCertificate(j.token.Certificate); err == nil && key.Equal(c.PublicKey) {
		if j.state.Revoked(link.SerialOf(c)) {
			return "", api.Refusef(replicated.NotAllowed,
				"this machine has joined with the token, but its certificate was revoked since: "+
					"run `bumpless host token` on a server for a new token")
		}
		return j.token.Certificate, nil
	}
	now := time.Now().UnixMilli()
	if refused := j.state.CheckToken(j.token, now); refused != nil {
		return "", cluster.Refusal(refused)
	}
	if j.Release != b.Release {
		return "", api.Refusef(replicated.UpdateRequired, "the site runs release %s, and the machine runs %.60q: "+
			"install the site's release there", b.Release, j.Release)
	}
	use, host, err := b.prepareJoin(ctx, j)
	if err != nil {
		return "", err
	}
	if use.Certificate = j.Certificate; j.token.Seal != "" {
		if use.Certificate, err = b.issue(j, host.Name); err != nil {
			return "", err
		}
	}
	if use.Serial, err = checkCertificate(j.server, use.Certificate, host.Name, key); err != nil {
		return "", err
	}
	c := replicated.Command{Version: replicated.CommandVersion, By: j.token.By, UseToken: &use}
	c.By.AtMs = now
	ctx = api.WithRoute(ctx, api.CreateToken.Route) // the token's creator has authorised the join
	if err := b.Cluster.Submit(ctx, c); err != nil {
		return "", err
	}
	if err := b.ownTokens().remove(j.token.Hash); err != nil {
		b.Log.Warn("cannot delete the file of a used token", "token", j.token.ID(), "error", err)
	}
	b.Log.Info("a machine has joined with a token", "name", host.Name, "token", j.token.ID(), "from", api.OriginOf(ctx))
	return use.Certificate, nil
}

// prepareJoin returns the Raft command without the certificate, and the settings of the host. The user who has created
// the token is the author of the change.
func (b *Backend) prepareJoin(ctx context.Context, j joining) (use replicated.UseToken, host config.Host, err error) {
	site, name := j.site, j.token.Replaces
	if name == "" {
		if name = j.Host.Name; j.state.IsMember(name) {
			return use, host, cluster.Refusal(replicated.NameTaken(name))
		}
		if j.Host.Role != string(j.token.Role) {
			return use, host, api.Refusef(replicated.NotAllowed, "the token is for a %s", j.token.Role)
		}
		site.Hosts = append(slices.DeleteFunc(slices.Clone(site.Hosts), func(h config.Host) bool { return h.Name == name }),
			j.Host)
		c, _, err := b.prepareEdit(ctx, j.state, api.Caller{Name: j.token.By.Name, Role: j.token.By.Role}, configEdit{
			comment: "a host joins with token " + j.token.ID(),
			apply:   func(replicated.State, config.Site) (config.Site, error) { return site, nil },
		})
		if err != nil {
			return use, host, err
		}
		use.Config = c.SetConfig
	}
	add, err := hostToAdd(site, name)
	if err != nil {
		return use, host, err
	}
	use.Hash, use.AddHost = j.token.Hash, *add
	host, _ = site.Host(name) // hostToAdd has found it
	return use, host, nil
}

// sealPurpose names the CA's signatures of tokens.
const sealPurpose = "token"

func sealed(hash string, role replicated.Role, replaces string, expiresAtMs int64) []byte {
	return fmt.Appendf(nil, "%q %q %q %d", hash, role, replaces, expiresAtMs)
}

func (b *Backend) authority() pki.Online {
	return pki.Online{Dir: b.Config.Current().PKIDir, Host: b.Self}
}

// issue returns a new certificate for a joining machine. It takes the role only from the sealed token.
func (b *Backend) issue(j joining, host string) (string, error) {
	cas, err := pki.ParseTrust(j.server.CAs)
	if err != nil {
		return "", err
	}
	t := j.token
	seal, err := base64.StdEncoding.DecodeString(t.Seal)
	if err != nil || cas.Verify(sealPurpose, sealed(t.Hash, t.Role, t.Replaces, t.ExpiresAtMs), seal) != nil {
		return "", enrolment.ErrUnknownToken
	}
	certificate, err := b.authority().IssueHost([]byte(j.CSR), host, t.Role == replicated.Server)
	return string(certificate), err
}

// checkCertificate returns the serial number of a certificate if the site's CA has issued it to that host and key.
func checkCertificate(server enrolment.Server, text, host string, key *ecdsa.PublicKey) (serial string, err error) {
	c, err := parseCertificate(text)
	if err == nil {
		_, err = server.Issuer(c)
	}
	if err == nil && (!key.Equal(c.PublicKey) || c.Subject.CommonName != host || pki.RoleOf(c) != pki.HostRole) {
		err = errors.New("it does not belong to this machine's signing request")
	}
	if err != nil {
		return "", api.Refusef(replicated.Malformed, "the site cannot accept the machine's certificate: %v", err)
	}
	return link.SerialOf(c), nil
}

// enrolmentServer reads this host's identity, which changes when its certificate is renewed.
func (b *Backend) enrolmentServer() (s enrolment.Server, err error) {
	var own link.Credentials
	if _, err = own.Load(trust.FilesOf(b.Config.Current().Site, b.Self)); err == nil {
		s.Pair, s.CAs = own.Pair(), own.CAs()
	}
	return s, err
}

func parseCertificate(text string) (*x509.Certificate, error) {
	block, _ := pem.Decode([]byte(text)) // only the first certificate counts
	if block == nil {
		return nil, errors.New("it is not in PEM format")
	}
	return x509.ParseCertificate(block.Bytes)
}

// requestedKey returns the key of a certificate signing request, whose signature proves that the sender has that key.
func requestedKey(text string) (*ecdsa.PublicKey, error) {
	if block, _ := pem.Decode([]byte(text)); block != nil {
		if r, err := x509.ParseCertificateRequest(block.Bytes); err == nil && r.CheckSignature() == nil {
			if key, ok := r.PublicKey.(*ecdsa.PublicKey); ok {
				return key, nil
			}
		}
	}
	return nil, api.Refusef(replicated.Malformed, "the request has no valid signing request for an ECDSA key")
}
