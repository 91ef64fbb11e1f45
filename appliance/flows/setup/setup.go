// Package setup turns a blank machine into a host: Create makes it the first server of a new site, and Join adds it to
// a site. The command line and the appliance's console both use it, each with its own Machine.
//
// Both functions can be repeated after a failure at any step. The host file is written last, so a machine without it
// starts from the beginning and reuses its keys, and a machine with it only has to start its daemon.
package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/host/discover"
	"bumpless/appliance/identity/enrolment"
	"bumpless/appliance/identity/pki"
)

// Machine is what differs between a host with the package and an appliance. Each method can be repeated.
type Machine interface {
	// Assigns reports whether Start gives the ports their addresses. Otherwise the machine must have them already.
	Assigns() bool
	// Observe returns the machine's facts. peers has the known addresses of the site's hosts.
	Observe(ctx context.Context, peers discover.Peers) (discover.Facts, error)
	// Reach lets the machine contact a server in LAN A before it is a host. lanA is Options.LanA.
	Reach(ctx context.Context, server netip.Addr, lanA string) error
	// InstallRelease is called if the site runs another release, before the token is used. It installs that release or
	// states how to. Join ends with the returned error, which must not be nil.
	InstallRelease(ctx context.Context, token enrolment.Token, offer enrolment.Offer) error
	// LoadSoftdog loads the kernel's software watchdog, also for later boots, and returns its device.
	LoadSoftdog(ctx context.Context) (path string, err error)
	// Prepare stores the choice of ports. It is called before the host file is written. ports is zero if the settings
	// come from Options.DefaultsFile.
	Prepare(ctx context.Context, host config.Host, ports discover.Proposal) error
	// Start starts the daemon of the named host, also at later boots.
	Start(ctx context.Context, host, hostFile string) error
	// HowToWipe returns the instruction that makes the machine blank again.
	HowToWipe(hostFile string, l config.Local) string
}

// Options has the answers that the user has given as flags. An empty field is asked for, or gets its proposed value.
type Options struct {
	Name string
	// LanA, LanB and Management are each PORT, ADDRESS, PORT=ADDRESS/BITS or none.
	LanA, LanB, Management string
	// Bus is the port or the bridge of the station bus.
	Bus       string
	MemoryMiB int
	Watchdog  string
	Softdog   bool
	// DefaultsFile is a site file. Its entry for this host replaces the fields above, apart from Name.
	DefaultsFile string
	// HostCertFile has this host's certificate from an offline CA.
	HostCertFile string
	// NoStart leaves it to the user to start the daemon.
	NoStart, DryRun bool

	// These fields apply to Create.
	User, Accel string
	// CACertFile has the certificate of an offline CA.
	CACertFile string

	// Witness applies to Join.
	Witness bool
}

// Setup sets up one machine.
type Setup struct {
	Options
	Machine           Machine
	HostFile, Release string
	// Ask shows a question and returns the answer. If it is nil, each proposal is accepted.
	Ask func(ctx context.Context, question string) (string, error)
	// Password returns the password of the first user.
	Password func(context.Context) (string, error)
	// Printf shows progress to the user.
	Printf func(format string, args ...any)
}

// Outcome is how far a machine has come.
type Outcome string

// Outcomes of Create and Join.
const (
	Planned   Outcome = "planned"   // a dry run has changed nothing
	Prepared  Outcome = "prepared"  // the daemon is not started yet
	Running   Outcome = "running"   // the machine has become a host
	Unchanged Outcome = "unchanged" // the machine was a host already
)

// Result describes the host that Create or Join has set up.
type Result struct {
	Outcome Outcome `json:"outcome"`
	Site    string  `json:"site"`
	Host    string  `json:"host"`
	Role    string  `json:"role"`
	// Hosts is the number of hosts that the site has.
	Hosts int `json:"hosts"`
	// Address is where users log in. Fingerprint identifies the site's CA to them.
	Address     string `json:"address"`
	Fingerprint string `json:"fingerprint,omitempty"`
	// OfflineCA is true if no host has the key of the CA. A laptop then needs a certificate instead of a login.
	OfflineCA bool `json:"offline_ca,omitempty"`
	// Tokens has the tokens of a new site, for the second server and for the witness.
	Tokens []api.NewToken `json:"tokens,omitempty"`
}

// installed is a machine that has a host file.
type installed struct {
	site  config.Site
	host  config.Host
	trust pki.Trust
}

// load returns what is installed on this machine, or nil if it has no host file.
func (s Setup) load() (*installed, error) {
	local, _, err := config.LoadLocal(s.HostFile) // the daemon raises an alarm for a broken file
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	saved, err := local.Saved()
	trust, trustErr := pki.LoadTrust(local.PKIDir)
	if err = errors.Join(err, trustErr); err == nil {
		for _, h := range saved.Site.Hosts {
			if _, err = os.Stat(filepath.Join(local.PKIDir, h.Name+".crt")); err == nil {
				return &installed{saved.Site, h, trust}, nil
			}
		}
	}
	return nil, fmt.Errorf("this machine has the host file of site %s, but is not a complete host: %w; %s", local.Site,
		err, s.howToWipe(local))
}

func (s Setup) howToWipe(l config.Local) string {
	return "to start afresh, " + s.Machine.HowToWipe(s.HostFile, l)
}

func (i installed) result(o Outcome) Result {
	r := Result{
		Outcome: o, Site: i.site.Site, Host: i.host.Name, Role: i.host.Role, Hosts: len(i.site.Hosts),
		Address: i.host.LanA,
	}
	if a := i.host.Management.Address; a != "" {
		r.Address = a
	}
	if o != Planned {
		r.Fingerprint = pki.Fingerprint(i.trust.Newest())
		own, err := pki.Load(filepath.Join(i.site.PKIDir, i.host.Name+".crt"))
		r.OfflineCA = err == nil && !pki.Renews(own)
	}
	return r
}

func (i installed) daemon() api.Conn { return rpc.NewLocalClient(i.site.Local().Socket()) }

// install makes the machine a host. It writes the host file last.
func (s Setup) install(
	ctx context.Context, first config.Saved, host config.Host, ports discover.Proposal,
) (*installed, error) {
	site := first.Site
	trust, err := pki.LoadTrust(site.PKIDir)
	if err == nil {
		err = s.Machine.Prepare(ctx, host, ports)
	}
	if err == nil {
		err = first.Setup(s.HostFile)
	}
	return &installed{site, host, trust}, err
}

// defaults returns the content of Options.DefaultsFile, or nil.
func (s Setup) defaults() (*config.Site, error) {
	if s.DefaultsFile == "" {
		return nil, nil
	}
	site, err := config.Load(s.DefaultsFile)
	return &site, err
}

// checkBlank refuses a machine that still has the data of a site, although its host file is gone.
func (s Setup) checkBlank(l config.Local) error {
	if saved, err := l.Saved(); err == nil && saved.Site.Revision > 0 {
		return api.Refusef("already-exists",
			"this machine has the state of site %s: %s", saved.Site.Site, s.howToWipe(l))
	}
	return nil
}

// signingRequest returns this host's request for a certificate. It creates the host's key unless the key exists.
func signingRequest(dir, host string) (string, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("create the folder for this host's keys; run the command as root: %w", err)
	}
	return pki.Request(dir, host)
}

// offlineCertificate returns the content of Options.HostCertFile. Without that option, it saves the signing request,
// and returns a refusal that describes the manual step.
func (s Setup) offlineCertificate(dir, host, request string) ([]byte, error) {
	if s.HostCertFile != "" {
		return os.ReadFile(s.HostCertFile)
	}
	path := filepath.Join(dir, host+".csr")
	if err := os.WriteFile(path, []byte(request), 0o644); err != nil {
		return nil, err
	}
	return nil, api.Refusef("missing-prerequisite",
		"the site's CA is offline, so it must sign this host's request %s first: "+
			"run `bumpless pki sign CA-DIR %s.csr` where its key is, "+
			"or have it issue a TLS client and server certificate with CN=%[2]s, OU=HOST and the DNS name %[2]s; "+
			"then repeat this command with --host-cert FILE", path, host)
}

// patience is how long a step waits for a daemon.
const patience = time.Minute

// await repeats a step until it succeeds, and returns its last error after patience.
func await(ctx context.Context, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var last error
	for {
		err := step(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if !clock.Pause(ctx, 100*time.Millisecond) {
			return last
		}
	}
}
