//go:build knownbugs

package fake

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/pki"
	. "bumpless/appliance/testbed"
)

// The test calls every endpoint of a running daemon with every kind of certificate. The body has an unknown field,
// so nothing is executed, and status 400 means that the caller was authorized.
func TestE2EEveryVerbWithEveryCertificate(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	c.plugInLaptop(LANA)
	a, err := pki.Open(c.PKIDir())
	must(t, err)
	want := map[string]string{
		hostB:       api.ServerRole,
		WitnessHost: api.WitnessRole,
		"no-member": "",
		"relay1":    "",
		"revoked":   "",
		"ended":     "",
		"not-begun": "",
		"foreign":   "",
	}
	for _, role := range pki.Roles {
		must(t, a.Operator(strings.ToLower(role), role))
		want[strings.ToLower(role)] = role
	}
	must(t, a.Host("no-member"))
	must(t, a.Relay("relay1"))
	must(t, a.Operator("revoked", api.Engineer))
	a.Now = func() time.Time { return time.Now().AddDate(-11, 0, 0) }
	must(t, a.Operator("ended", api.Engineer))
	a.Now = func() time.Time { return time.Now().AddDate(0, 0, 2) }
	must(t, a.Operator("not-begun", api.Engineer))
	otherDir := t.TempDir()
	other, err := pki.Init(otherDir, "other")
	must(t, err)
	must(t, other.Operator("foreign", api.Engineer))
	must(t, Run("cp", filepath.Join(otherDir, "foreign.crt"), filepath.Join(otherDir, "foreign.key"), c.PKIDir()))
	c.revoke("revoked", api.RevokeRequest{})
	for _, owner := range slices.Sorted(maps.Keys(want)) {
		config := c.tlsOf(owner)
		config.ServerName = hostA
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: config}, Timeout: 10 * time.Second}
		var in, wrong []string
		for _, route := range api.Routes() {
			endpoint := route.Name
			let := false
			if r, err := client.Post(fmt.Sprintf("https://%s:%d/v1/%s", Address(1, LANA), apiPort, endpoint), "",
				strings.NewReader(`{"no_such_field":1}`)); err == nil {
				var refusal api.Refusal
				_ = json.NewDecoder(r.Body).Decode(&refusal)
				r.Body.Close()
				let = r.StatusCode != http.StatusForbidden
				if let && r.StatusCode != http.StatusBadRequest {
					t.Errorf("%s, %s: %s", owner, endpoint, r.Status)
				}
			}
			if let {
				in = append(in, endpoint)
			}
			if let != slices.Contains(route.Roles, want[owner]) {
				wrong = append(wrong, endpoint)
			}
		}
		t.Logf("%-10s %2d of %d endpoints", owner, len(in), len(api.Routes()))
		if len(wrong) > 0 {
			t.Errorf("%s: wrong authorization for %d endpoints: %v", owner, len(wrong), wrong)
		}
	}
}
