package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/discover"
	"bumpless/appliance/identity/pki"
)

// Create makes this machine the first server of a new site.
func (s Setup) Create(ctx context.Context, name string) (Result, error) {
	if err := config.SiteName(name); err != nil {
		return Result{}, api.Misuse("site create: %v", err)
	}
	i, err := s.load()
	switch {
	case err != nil:
		return Result{}, err
	case i == nil:
		if i, err = s.prepareSite(ctx, name); err != nil {
			return Result{}, err
		}
	case i.site.Site != name:
		return Result{}, api.Refusef("already-exists",
			"this machine is host %s of site %s: %s", i.host.Name, i.site.Site, s.howToWipe(i.site.Local()))
	case i.site.Revision > 0 || len(i.site.Hosts) > 1:
		return i.result(Unchanged), nil
	}
	if s.DryRun {
		return i.result(Planned), nil
	}
	if _, err := os.Stat(i.site.Local().Socket()); s.NoStart && errors.Is(err, fs.ErrNotExist) {
		return i.result(Prepared), nil
	}
	if !s.NoStart {
		if err := s.Machine.Start(ctx, i.host.Name, s.HostFile); err != nil {
			return Result{}, err
		}
	}
	r := i.result(Running)
	r.Tokens, err = bootstrap(ctx, i.daemon())
	return r, err
}

// prepareSite asks for the settings, and installs the CA and the first configuration.
func (s Setup) prepareSite(ctx context.Context, name string) (*installed, error) {
	site := config.Blank()
	defaults, err := s.defaults()
	if err != nil {
		return nil, err
	} else if defaults != nil {
		site = *defaults
		site.Revision, site.Guests, site.Drills, site.Numbers = 0, nil, nil, config.Numbers{}
	}
	if err := s.checkBlank(site.Local()); err != nil {
		return nil, err
	}
	host, ports, err := s.chooseHost(ctx, config.Server, defaults, discover.Peers{}, nil)
	if err != nil {
		return nil, err
	}
	site.Site, site.Hosts = name, []config.Host{host}
	site.Management.Web.Enabled = site.Management.Web.Enabled || host.Management.Address != ""
	if defaults == nil {
		site.QEMU.Accel = ports.Accel
	}
	if site.QEMU.Accel = cmp.Or(s.Accel, site.QEMU.Accel); site.QEMU.Accel == "tcg" {
		s.Printf("Guests will be emulated (tcg), which is too slow for a real protection.\n")
	}
	if site.Users, err = s.withFirstUser(ctx, site.Users); err != nil {
		return nil, err
	}
	if site, err = config.Parse("", site.YAML()); err != nil {
		return nil, api.Misuse("site create: %v", config.WithoutPositions(err))
	}
	if err := site.Timing.Agent().Validate(); err != nil || s.DryRun {
		return &installed{site: site, host: host}, err
	}
	if err := s.certifySite(&site, host.Name); err != nil {
		return nil, err
	}
	return s.install(ctx, config.Saved{Site: site}, host, ports)
}

// withFirstUser returns users with the account of the first ENGINEER.
func (s Setup) withFirstUser(ctx context.Context, users []config.User) ([]config.User, error) {
	user := config.User{Role: api.Engineer}
	err := s.question(ctx, "Name of the first user, an ENGINEER", "--user", s.User, "", func(answer string) error {
		user.Name = answer
		return config.HostName(answer) // users have the same rule
	})
	if err != nil {
		return nil, err
	}
	for attempt := 1; ; attempt++ {
		password, err := s.Password(ctx)
		if err != nil {
			return nil, err
		}
		if user.Password, err = config.HashPassword(password); err == nil {
			return append(slices.DeleteFunc(users, func(u config.User) bool { return u.Name == user.Name }), user), nil
		}
		if s.Ask == nil || attempt == maxAttempts {
			return nil, api.Misuse("site create: %v", err)
		}
		s.Printf("%v\n", err)
	}
}

// certifySite installs the CA and this host's certificate. An online CA also signs the accounts.
func (s Setup) certifySite(site *config.Site, host string) (err error) {
	if s.CACertFile == "" {
		if s.HostCertFile != "" {
			return api.Misuse("site create: --host-cert needs --ca-cert")
		}
		ca := pki.Online{Dir: site.PKIDir, Host: host}
		err = ca.Create(site.Site)
		for i := 0; i < len(site.Users) && err == nil; i++ {
			site.Users[i], err = ca.SignAccount(site.Users[i])
		}
		return err
	}
	ca, err := os.ReadFile(s.CACertFile)
	if err == nil {
		_, err = pki.ParseTrust(ca)
	}
	if err != nil {
		return err
	}
	request, err := signingRequest(site.PKIDir, host)
	if err != nil {
		return err
	}
	certificate, err := s.offlineCertificate(site.PKIDir, host, request)
	if err != nil {
		return err
	}
	return pki.Install(site.PKIDir, host, certificate, ca)
}

// bootstrap starts the Raft log unless the daemon has one, and returns the tokens for a server and a witness.
func bootstrap(ctx context.Context, daemon api.Conn) (tokens []api.NewToken, err error) {
	err = await(ctx, func(ctx context.Context) error {
		status, err := api.GetStatus.Call(ctx, daemon, api.Nothing{})
		if err == nil && status.Leader == "" {
			_, err = api.Init.Call(ctx, daemon, api.Nothing{})
		}
		for len(tokens) < 2 && err == nil {
			var t api.NewToken
			if t, err = api.CreateToken.Call(ctx, daemon, api.TokenRequest{Witness: len(tokens) == 1}); err == nil {
				tokens = append(tokens, t)
			}
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("the site is set up, but its daemon does not work yet; "+
			"run `bumpless doctor`, and then repeat this command: %w", err)
	}
	return tokens, nil
}
