package fake

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/flows/setup"
	"bumpless/appliance/identity/enrolment"
	"bumpless/appliance/identity/pki"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// bumpless runs a command on a host.
func (c *fakeCluster) bumpless(host string, args ...string) (string, error) {
	out, err := c.Bed.Host(host).Exec(within(c.t),
		slices.Concat([]string{c.Options().Binary, "--host-file", testbed.HostFile}, args)...)
	return string(out), err
}

// erase removes files from a host's disk. The run directory has a second copy of the configuration.
func (c *fakeCluster) erase(host string, patterns ...string) {
	c.t.Helper()
	_, err := c.Bed.Host(host).Exec(within(c.t), "sh", "-c", "cd "+testbed.DiskDir+" && rm -rf "+strings.Join(patterns, " "))
	must(c.t, err)
}

// addFirstGuest adds the guest of the site file, and waits until it runs on host-a.
func (c *fakeCluster) addFirstGuest() {
	c.t.Helper()
	site, err := config.Load(c.SiteFile())
	must(c.t, err)
	_, err = api.AddGuest.Call(within(c.t), c.Client(hostA), api.GuestRequest{Definition: string(site.Guests[0].YAML())})
	must(c.t, err)
	c.awaitFrame(hostA, 1)
}

func TestE2ELongInterruptedJoinsCanBeRepeatedAndDisturbNoGuest(t *testing.T) {
	c := blankCluster(t)
	created, err := c.CreateSite()
	must(t, err)
	c.addFirstGuest()
	from := time.Now()

	// Each list turns a finished join into a join that was interrupted one step earlier.
	const hostFile, saved = "host.yaml*", "state ../bumpless"
	for _, missing := range [][]string{
		{hostFile}, {hostFile, saved}, {hostFile, saved, "pki/host-b.crt"}, {hostFile, saved, "pki/*.crt"},
	} {
		r, err := c.RunSetup(hostB, "site", "join", created.Tokens[0].Text)
		if err != nil || r.Outcome != setup.Prepared {
			t.Fatalf("join before erasing %v = %+v, %v; want it prepared", missing, r, err)
		}
		c.erase(hostB, missing...)
	}
	must(t, c.Join(hostB, created.Tokens[0].Text))
	c.status(hostB, "a lease", func(s api.Status) bool { return s.LeaseLeftS > 0 })

	// The witness uses its token, but does not start. Then host-b dies. Only a single voter survives that.
	_, err = c.RunSetup(testbed.WitnessHost, "site", "join", created.Tokens[1].Text, "--witness")
	must(t, err)
	time.Sleep(c.Options().Timing.Lease) // a wrong promotion needs time to happen
	must(t, c.Bed.PowerCut(hostB))
	time.Sleep(2 * c.Options().Timing.Lease)
	c.status(hostA, "one voter", func(s api.Status) bool { return s.LeaseLeftS > 0 && votes(s) == 1 })

	must(t, errors.Join(c.PowerOn(hostB), c.StartDaemon(testbed.WitnessHost)))
	c.awaitMembers()
	c.undisturbed(1, from)
}

func TestE2ELongOnlyAValidTokenLetsAMachineJoin(t *testing.T) {
	c := blankCluster(t)
	created, err := c.CreateSite()
	must(t, err)
	join := func(token string) error { _, err := c.RunSetup(hostB, "site", "join", token); return err }

	brief, err := api.CreateToken.Call(within(t), c.Client(hostA), api.TokenRequest{ValidS: 1})
	must(t, err)
	time.Sleep(time.Until(time.UnixMilli(brief.ExpiresAtMs + 1)))
	wantFailure(t, "an expired token", join(brief.Text), "the token has expired")
	front := enrolment.Dial(c.Bed.Host(hostA).Management())
	download := func(text string) error {
		token, err := enrolment.ParseToken(text)
		must(t, err)
		_, err = token.ReleasePart(within(t), front, 0)
		return err
	}
	wantFailure(t, "a download with an expired token", download(brief.Text), "the token has expired")
	_, err = c.bumpless(hostA, "host", "token", "cancel", brief.ID)
	must(t, err)
	wantFailure(t, "a cancelled token", join(brief.Text), "does not know this token")
	wantFailure(t, "a download with a cancelled token", download(brief.Text), "does not know this token")
	// A valid token passes the check. The request then fails, because this host is no appliance and has no bundle.
	if err := download(created.Tokens[0].Text); err == nil || strings.Contains(err.Error(), "token") {
		t.Errorf("a download with a valid token = %v; want it to fail only for the missing bundle", err)
	}
	if out, err := c.bumpless(hostA, "history", "audit"); err != nil || !strings.Contains(out, "unknown-token") {
		t.Errorf("audit = %s, %v; want the refused token", out, err)
	}

	// The holder of the witness's token, who has changed the program, asks to become a server.
	token, err := enrolment.ParseToken(created.Tokens[1].Text)
	must(t, err)
	offer, err := token.Offer(within(t), front, "")
	must(t, err)
	site, err := config.Load(c.SiteFile())
	must(t, err)
	request := enrolment.Request{Release: offer.Release, Host: site.Hosts[1]}
	request.CSR, err = pki.Request(t.TempDir(), hostB)
	must(t, err)
	_, err = token.Join(within(t), front, request)
	wantFailure(t, "a witness's token for a server", err, "the token is for a witness")
	request.Host, request.Release = site.Hosts[2], "0.0.0"
	_, err = token.Join(within(t), front, request)
	wantFailure(t, "another release", err, "install the site's release")
	request.Host.Name, request.Release = hostA, offer.Release
	_, err = token.Join(within(t), front, request)
	wantFailure(t, "a member's name", err, "already has a host host-a")

	// A stranger guesses tokens, which does not delay a machine at another address.
	ca, err := pki.LoadTrust(filepath.Join(c.Bed.Host(hostA).Dir, "pki"))
	must(t, err)
	guess := enrolment.NewToken(ca.Newest(), hostA, token.Server, false)
	for range 12 { // more than the burst of this address
		_, err = guess.Offer(within(t), front, "")
		wantFailure(t, "a guessed token", err, "does not know this token")
	}
	must(t, c.Join(hostB, created.Tokens[0].Text))
	wantFailure(t, "a download with a used token", download(created.Tokens[0].Text),
		"another machine has used this token")

	// The site file has no entry with this name, so the command finds the ports by itself.
	out, err := c.bumpless(testbed.WitnessHost, "site", "join", created.Tokens[1].Text, "--witness", "--name", "third",
		"--defaults", c.SiteFile(), "--no-start")
	must(t, err)
	t.Log(out)
	shown, err := api.GetConfig.Call(within(t), c.Client(hostA), api.Nothing{})
	must(t, err)
	joined, err := config.Parse("config show", []byte(shown.Text))
	must(t, err)
	if h, _ := joined.Host("third"); !slices.Equal(h.Addresses(), site.Hosts[2].Addresses()) {
		t.Errorf("the witness has joined with the addresses %v; want %v", h.Addresses(), site.Hosts[2].Addresses())
	}
}

func TestE2ELongATokenReplacesADeadServerAndADeadWitness(t *testing.T) {
	c := blankCluster(t)
	_, err := c.Enrol()
	must(t, err)
	c.awaitMembers()
	c.addFirstGuest()
	from := time.Now()
	_, err = c.bumpless(hostA, "host", "token", "--replace", hostB)
	wantFailure(t, "replacing a running host", err, "the machine of host host-b answers")

	for i, host := range []string{hostB, testbed.WitnessHost} {
		must(t, c.Bed.PowerCut(host))
		var token api.NewToken
		e2e.WaitFor(t, "a token", func() bool { // the dead host may have been the leader
			token, err = api.CreateToken.Call(within(t), c.Client(hostA), api.TokenRequest{Host: host})
			return err == nil
		})
		must(t, c.Bed.Boot(host))
		c.erase(host, "host.yaml*", "state", "pki")
		must(t, c.Join(host, token.Text))
		c.awaitMembers()
		revoked, err := api.ListRevocations.Call(within(t), c.Client(hostA), api.Nothing{})
		if err != nil || len(revoked) != i+1 || revoked[i].Name != host {
			t.Errorf("revocations after replacing %s = %v, %v; want its old certificate", host, revoked, err)
		}
	}
	c.undisturbed(1, from)
}

func TestE2EASiteWithAnOfflineCAIsFormedByTokens(t *testing.T) {
	c := blankCluster(t)
	dir := filepath.Join(c.Options().Dir, "offline")
	pc := func(args ...string) string {
		t.Helper()
		out, err := c.Bed.Host(hostA).Exec(within(t), append([]string{c.Options().Binary}, args...)...)
		must(t, err)
		return string(out)
	}
	pc("pki", "init", dir, "utility")
	sign := func(host string) string {
		pc("pki", "sign", dir, filepath.Join(c.Bed.Host(host).Dir, "pki", host+".csr"))
		return filepath.Join(dir, host+".crt")
	}
	_, err := c.CreateSite("--ca-cert", dir+"/ca.crt")
	wantFailure(t, "site create", err, "--host-cert")
	created, err := c.CreateSite("--ca-cert", dir+"/ca.crt", "--host-cert", sign(hostA))
	must(t, err)
	for i, host := range c.Options().Hosts[1:] {
		token := created.Tokens[i].Text
		wantFailure(t, "join", c.Join(host, token), "--host-cert")
		wantFailure(t, "another host's certificate", c.Join(host, token, "--host-cert", dir+"/host-a.crt"),
			"does not belong to this machine")
		must(t, c.Join(host, token, "--host-cert", sign(host)))
	}
	c.awaitMembers()
	if keys, _ := filepath.Glob(c.Options().Dir + "/*/pki/*.ca-key"); len(keys) > 0 || !created.OfflineCA {
		t.Errorf("the hosts have the CA's keys %q, and OfflineCA = %v; want an offline CA", keys, created.OfflineCA)
	}
	pc("pki", "issue", "anna", api.Engineer, "--ca-dir", dir)
	site := c.file("shown.yaml", pc("config", "show", "--host-file", testbed.HostFile))
	pc("status", "--site", site, "--host", hostB, "--cert", dir+"/anna.crt", "--ca", dir+"/ca.crt")
}
