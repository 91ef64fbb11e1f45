package setup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/host/discover"
	"bumpless/appliance/identity/enrolment"
	"bumpless/appliance/identity/pki"
	"bumpless/migrate/link"
)

// Join makes this machine a host of the site that has created the token.
func (s Setup) Join(ctx context.Context, text string) (Result, error) {
	token, err := enrolment.ParseToken(text)
	switch {
	case err != nil:
		return Result{}, api.Misuse("site join: %v", err)
	case token.Witness && !s.Witness:
		return Result{}, api.Refusef("not-allowed", "this token is for a witness: add --witness, "+
			"or get a server's token from `bumpless host token`")
	case !token.Witness && s.Witness:
		return Result{}, api.Refusef("not-allowed", "this token is for a server: omit --witness, "+
			"or get a witness's token from `bumpless host token --witness`")
	}
	i, err := s.load()
	switch {
	case err != nil:
		return Result{}, err
	case i == nil:
		if i, err = s.enrol(ctx, token); err != nil {
			return Result{}, err
		}
	case !token.IsFrom(i.trust.All(), i.site.HostNames()):
		return Result{}, api.Refusef("already-exists",
			"this machine is host %s of site %s, and the token is from another site: %s", i.host.Name, i.site.Site,
			s.howToWipe(i.site.Local()))
	case !joinedWith(i.site.PKIDir, token):
		return Result{}, api.Refusef("already-exists",
			"this machine is already host %s of site %s, so it has not used the token, and nothing was changed. "+
				"If the token is for another machine, run the command there. "+
				"If the site has removed or replaced this host, wipe the machine and repeat the command: %s",
			i.host.Name, i.site.Site, s.howToWipe(i.site.Local()))
	case i.site.Revision > 0:
		s.Printf("This machine has joined with this token before. If the site has removed or replaced it since, it "+
			"needs a new token and must be wiped: %s.\n", s.howToWipe(i.site.Local()))
		return i.result(Unchanged), nil
	}
	if s.DryRun {
		return i.result(Planned), nil
	}
	if s.NoStart {
		return i.result(Prepared), nil
	}
	if err := s.Machine.Start(ctx, i.host.Name, s.HostFile); err != nil {
		return Result{}, err
	}
	return i.result(Running), awaitMembership(ctx, *i)
}

// tokenFile is the file in pki_dir with the hash of the token with which this machine has joined. It distinguishes a
// repeated command from a command with another token, also while the site is unreachable.
const tokenFile = "joined-with"

func joinedWith(pkiDir string, token enrolment.Token) bool {
	hash, err := os.ReadFile(filepath.Join(pkiDir, tokenFile))
	return err == nil && string(hash) == token.Hash()
}

// enrol uses the token, and installs the certificate and the configuration.
func (s Setup) enrol(ctx context.Context, token enrolment.Token) (*installed, error) {
	defaults, err := s.defaults()
	if err == nil {
		err = s.Machine.Reach(ctx, token.Server, s.LanA)
	}
	if err != nil {
		return nil, err
	}
	server := enrolment.Dial(token.Server.String())
	offer, err := token.Offer(ctx, server, s.Release)
	if err != nil {
		return nil, err
	}
	if offer.Release != s.Release && !offer.Used {
		return nil, s.Machine.InstallRelease(ctx, token, offer)
	}
	local := offer.Local
	if defaults != nil {
		local = defaults.Local()
	}
	if err := s.checkBlank(local); err != nil {
		return nil, err
	}
	host, ports, err := s.hostFor(ctx, offer, defaults, local.PKIDir)
	if err != nil || s.DryRun {
		return &installed{site: config.Site{Site: offer.Local.Site}, host: host}, err
	}
	if !offer.Used && !offer.OfflineCA { // an offline CA may have made this machine's key
		if err := (pki.Online{Dir: local.PKIDir, Host: host.Name}).Forget(); err != nil {
			return nil, err
		}
	}
	r := enrolment.Request{Release: s.Release, Host: host}
	if r.CSR, err = signingRequest(local.PKIDir, host.Name); err != nil {
		return nil, err
	}
	if offer.OfflineCA && !offer.Used {
		certificate, err := s.offlineCertificate(local.PKIDir, host.Name, r.CSR)
		if err != nil {
			return nil, err
		}
		r.Certificate = string(certificate)
	}
	welcome, err := token.Join(ctx, server, r)
	if err == nil {
		err = pki.Install(local.PKIDir, host.Name, []byte(welcome.Certificate), []byte(welcome.CAs))
	}
	if err == nil {
		err = atomicfile.Write(filepath.Join(local.PKIDir, tokenFile), []byte(token.Hash()), 0o600)
	}
	if err != nil {
		return nil, err
	}
	first, err := fetchConfig(ctx, offer.Server, local.PKIDir, host.Name)
	if err != nil {
		return nil, fmt.Errorf("this machine has joined as host %s, but cannot fetch the configuration; check that it "+
			"reaches port %d of %s and that its clock is right, and repeat this command: %w",
			host.Name, offer.Server.APIPort, offer.Server.LanA, err)
	}
	first.Site = first.Site.On(local)
	return s.install(ctx, first, host, ports)
}

// hostFor returns the settings with which this machine joins.
func (s Setup) hostFor(
	ctx context.Context, offer enrolment.Offer, defaults *config.Site, pkiDir string,
) (config.Host, discover.Proposal, error) {
	if offer.Host == nil {
		return s.chooseHost(ctx, offer.Role, defaults, peersOf(offer.Hosts), offer.Members)
	}
	host := *offer.Host
	if keys, _ := filepath.Glob(filepath.Join(pkiDir, host.Name+".key")); offer.Used && len(keys) == 0 {
		return host, discover.Proposal{}, enrolment.Used(host.Name) // the pattern is valid
	}
	if s.Name != "" && s.Name != host.Name {
		return host, discover.Proposal{}, api.Misuse("site join: the token is for host %s: omit --name", host.Name)
	}
	ports, err := s.portsFor(ctx, host, peersOf(offer.Hosts))
	return host, ports, err
}

func peersOf(hosts []config.Host) (p discover.Peers) {
	add := func(list *[]netip.Addr, address string) {
		if a, err := netip.ParseAddr(address); err == nil { // a host need not be in every network
			*list = append(*list, a)
		}
	}
	for _, h := range hosts {
		add(&p.LanA, h.LanA)
		add(&p.LanB, h.LanB)
		add(&p.Bus, h.BusAddress)
		add(&p.Management, h.Management.Address)
	}
	return p
}

// fetchConfig asks the server for the configuration over mutual TLS. It waits until the server knows the new host.
func fetchConfig(ctx context.Context, server config.Host, pkiDir, self string) (first config.Saved, err error) {
	base := filepath.Join(pkiDir, self)
	files := link.Files{Cert: base + ".crt", Key: base + ".key", CA: filepath.Join(pkiDir, pki.TrustFile), Role: pki.HostRole}
	tls, err := files.Load()
	if err != nil {
		return first, err
	}
	client := rpc.NewClient(server.Name, server.Addresses(), server.APIPort, tls)
	defer client.Disconnect()
	err = await(ctx, func(ctx context.Context) error {
		c, err := api.GetConfig.Call(ctx, client, api.Nothing{})
		if err == nil {
			first, err = c.Saved()
		}
		if err == nil && !slices.Contains(first.Site.HostNames(), self) {
			err = errors.New("the configuration lacks this host")
		}
		return err
	})
	return first, err
}

// awaitMembership waits until the daemon has the Raft log.
func awaitMembership(ctx context.Context, i installed) error {
	daemon := i.daemon()
	err := await(ctx, func(ctx context.Context) error {
		status, err := api.GetStatus.Call(ctx, daemon, api.Nothing{})
		member := slices.ContainsFunc(status.Hosts, func(h api.HostStatus) bool { return h.Name == i.host.Name })
		if err == nil && (status.Leader == "" || !member) {
			err = errors.New("it has not reached the leader")
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("this machine is host %s, but its daemon does not work yet; run `bumpless doctor`: %w",
			i.host.Name, err)
	}
	return nil
}
