package fake

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/identity/pki"
	. "bumpless/appliance/testbed"
)

// A daemon cannot distinguish an expired certificate from a clock that has jumped, so neither may stop a guest.
func TestE2EInvalidCertificateDatesStopNoGuest(t *testing.T) {
	now := time.Now()
	for name, tt := range map[string]struct {
		from    time.Time
		warning string
	}{
		"Ended":    {now.AddDate(-10, 0, -1), "expired on"},
		"NotBegun": {now.AddDate(0, 0, 1), "clock is before"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFakeCluster(t, func(o *ClusterOptions) { o.CertificatesFrom = tt.from })
			c.awaitFrame(hostA, 1)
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

// Every host rejects a revoked certificate and closes the connections that use it. The other hosts are unaffected.
func TestE2EARevokedCertificateIsRefusedEverywhere(t *testing.T) {
	const user = "eva"
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.BeforeStart = func(c *Cluster, host string) error {
			if host != hostA {
				return nil
			}
			a, err := pki.Open(c.PKIDir())
			if err != nil {
				return err
			}
			return a.Operator(user, api.Engineer)
		}
	})
	c.awaitFrame(hostA, 1)
	from := time.Now()
	must(t, c.askAs(user, hostB))
	c.revoke(user, api.RevokeRequest{})
	for _, host := range c.Options().Hosts {
		c.refuses(host, user)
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

// askAs requests a host's status over the LANs, using the given user's certificate.
func (c *fakeCluster) askAs(user, host string) error {
	_, err := c.Bed.Host(hostA).Exec(c.t.Context(), c.Options().Binary, "status", "--site", c.SiteFile(),
		"--host", host, "--cert", filepath.Join(c.PKIDir(), user+".crt"))
	return err
}

// refuses waits until the host rejects the user's certificate, which shows that it has applied the revocation.
func (c *fakeCluster) refuses(host, user string) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if err := c.askAs(user, host); err != nil && strings.Contains(err.Error(), "bad certificate") {
			return
		}
	}
	c.t.Errorf("host %s still answers %s, whose certificate is revoked", host, user)
}

func (c *fakeCluster) revoke(owner string, r api.RevokeRequest) {
	c.t.Helper()
	serial, err := pki.SerialOf(filepath.Join(c.PKIDir(), owner+".crt"))
	must(c.t, err)
	r.Serial = serial
	_, err = api.Revoke.Call(c.t.Context(), c.Client(hostA), r)
	must(c.t, err)
}
