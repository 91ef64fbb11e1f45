package fake

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/pki"
	. "bumpless/appliance/testbed"
)

// The clock of a site that jumps, and certificates that end, look the same to a daemon.
func TestE2EDatesOfCertificatesStopNoGuest(t *testing.T) {
	now := time.Now()
	for name, tt := range map[string]struct {
		from    time.Time
		warning string
	}{
		"Ended":    {now.AddDate(-10, 0, -1), "ended on"},
		"NotBegun": {now.AddDate(0, 0, 1), "clock is before"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFakeCluster(t, func(o *ClusterOptions) { o.CertificatesFrom = tt.from })
			c.heardFrom(hostA, 1)
			from := time.Now()
			time.Sleep(2 * ShippedTiming().Lease)
			c.undisturbed(1, from)
			_, err := c.Wait(time.Minute, "a warning", func(s api.Status) bool {
				return strings.Contains(strings.Join(AlarmTexts(s), "\n"), tt.warning)
			})
			must(t, err)
		})
	}
}

// A stolen certificate opens nothing any more, on any host, and ends the connections that
// were made with it. The other hosts go on as before.
func TestE2EARevokedCertificateIsRefusedEverywhere(t *testing.T) {
	const person = "eva"
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.BeforeStart = func(c *Cluster, host string) error {
			if host != hostA {
				return nil
			}
			a, err := pki.Open(c.PKIDir())
			if err != nil {
				return err
			}
			return a.Operator(person, api.Engineer)
		}
	})
	c.heardFrom(hostA, 1)
	from := time.Now()
	must(t, c.askAs(person, hostB))
	c.revoke(person, api.RevokeRequest{})
	for _, host := range c.Options().Hosts {
		c.refuses(host, person)
	}
	c.revoke(hostB, api.RevokeRequest{Force: true})
	_, err := c.Wait(time.Minute, "host-b is cut off", func(s api.Status) bool {
		i := slices.IndexFunc(s.Hosts, func(h api.HostStatus) bool { return h.Name == hostB })
		silent := s.Hosts[i].LastContactS
		return s.Host != hostB && silent != nil && *silent > ShippedTiming().Lease.Seconds()
	})
	must(t, err)
	time.Sleep(ShippedTiming().Lease)
	c.undisturbed(1, from)
}

// askAs asks a host for its status over the LANs, with that person's certificate.
func (c *fakeCluster) askAs(person, host string) error {
	_, err := c.Bed.Host(hostA).Exec(c.t.Context(), c.Options().Binary, "status", "--site", c.SiteFile(), "--host", host, "--cert", filepath.Join(c.PKIDir(), person+".crt"))
	return err
}

// refuses waits until the host has the revocation in its log.
func (c *fakeCluster) refuses(host, person string) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if err := c.askAs(person, host); err != nil && strings.Contains(err.Error(), "bad certificate") {
			return
		}
	}
	c.t.Errorf("host %s still answers %s, whose certificate is revoked", host, person)
}

func (c *fakeCluster) revoke(owner string, r api.RevokeRequest) {
	c.t.Helper()
	serial, err := pki.SerialOf(filepath.Join(c.PKIDir(), owner+".crt"))
	must(c.t, err)
	r.Serial = serial
	_, err = api.Revoke.Call(c.t.Context(), c.Client(hostA), r)
	must(c.t, err)
}
