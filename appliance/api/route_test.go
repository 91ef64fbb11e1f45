package api

import (
	"path"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/identity/pki"
)

// These rules are part of the threat model. The reference page pins the exact roles.
func TestRolesFitTheEffect(t *testing.T) {
	all := slices.Concat(pki.Roles, hosts, []string{AnonymousRole, FrontendRole})
	// A daemon forwards these requests to another host, or submits them in its host's name.
	forwarded := []string{"guest/console", "guest/screen", "host/latency", "image/", "pki/renew", "user/unlock"}
	for _, r := range Routes() {
		has := func(role string) bool { return slices.Contains(r.Roles, role) }
		for _, role := range r.Roles {
			if !slices.Contains(all, role) {
				t.Errorf("%s has the unknown role %s", r.Name, role)
			}
		}
		if internal := r.Effect == EffectInternal; internal != strings.HasPrefix(r.Name, "peer/") {
			t.Errorf("%s has the effect %s; want internal for the routes below peer/ and no others", r.Name, r.Effect)
		}
		switch {
		case r.Effect == EffectInternal && !slices.Equal(r.Roles, hosts) && !slices.Equal(r.Roles, servers):
			t.Errorf("%s is internal and has the roles %v; want hosts only", r.Name, r.Roles)
		case r.Effect == EffectInternal || r.Effect == EffectRead:
		case has(Viewer) && r != SetPassword.Route || has(RoleManager) && !strings.HasPrefix(r.Name, "user/"):
			t.Errorf("%s has the effect %s and the roles %v; want no read-only role", r.Name, r.Effect, r.Roles)
		case has(ServerRole) &&
			!slices.ContainsFunc(forwarded, func(p string) bool { return strings.HasPrefix(r.Name, p) }):
			t.Errorf("%s has the effect %s and allows hosts; want users only", r.Name, r.Effect)
		}
		// These two routes only read a signed release, which is too large for the cache of responses.
		release := r == GetRelease.Route || r == ReadBundle.Route
		if r.LargeResponse && !release && r.Effect != EffectRead && r.Effect != EffectAudit && r.Effect != EffectInternal {
			t.Errorf("%s has the effect %s, but duplicates of it are handled again", r.Name, r.Effect)
		}
	}
}

func TestAnIncompleteOrDuplicateDeclarationPanics(t *testing.T) {
	for what, r := range map[string]Route{
		"no sender":         {Name: "x", Effect: EffectInternal, Summary: "x"},
		"its own roles":     {Name: "x", Effect: EffectDiscard, Roles: users, Summary: "x"},
		"no effect":         {Name: "x", Summary: "x"},
		"an unknown effect": {Name: "x", Effect: "x", Hosts: hosts, Summary: "x"},
		"no summary":        {Name: "x", Effect: EffectRead},
		"a taken name":      {Name: Drain.Name, Effect: EffectRead, Summary: "x"},
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("declare() with %s did not panic", what)
				}
			}()
			declare[Nothing, Nothing](KindEndpoint, r)
		}()
	}
}

// ungated lists the requests that change the site without checking that a guest's redundant partner works. For each, it
// gives the reason why the request cannot leave a bay unprotected.
var ungated = map[string]string{
	"acceptance/write":      "it adds a record",
	"support/collect":       "it only reads logs and state",
	"alarm/*":               "it changes only the list of alarms",
	"audit/list":            "it only reads the audit trail",
	"backup/lend-directory": "it only offers a directory",
	"backup/verify":         "it only reads a backup",
	"backup/delete":         "it touches no guest",
	"cluster/init":          "there is no cluster state yet",
	"cluster/recover":       "it needs a lost quorum, and stops no guest",
	"config/*":              "a running guest keeps its definition until its next start, and cannot be removed",
	"console/command":       "a command that restarts the host needs it empty",
	"session/*":             "a guest does not depend on a session",
	"user/*":                "a guest does not depend on an account",
	"pki/issue":             "it only signs a certificate",
	"pki/renew":             "open connections continue",
	"pki/rotate-ca":         "the old CA is trusted until every host has renewed",
	"web/login":             "it only checks a password",
	"disk/delete":           "no guest uses the file",
	"disk/repair":           "it changes only the replica",
	"disk/scrub":            "it changes only the replica",
	"drill/approve":         "the approved drill passes the gate",
	"enrol/*":               "it adds a host",
	"token/*":               "a replaced host must be empty",
	"guest/add":             "it adds a guest",
	"guest/edit":            "it takes effect at the next start",
	"guest/remove":          "the guest must be stopped",
	"guest/resize":          "it takes effect at the next start",
	"guest/start":           "it starts a guest",
	"guest/set-firmware":    "the guest does not run",
	"host/accept-finding":   "the moves that can follow pass the gate",
	"host/add":              "it adds a host",
	"host/confirm-off":      "the host is already off",
	"host/latency":          "it only measures",
	"host/prepare-drain":    "a standby never stops its guest",
	"host/remove":           "the host must be empty",
	"host/replace":          "the host must be empty",
	"host/resume":           "the moves that can follow pass the gate",
	"image/*":               "running guests do not use the images",
	"machine/install":       "it writes the inactive slot",
	"machine/mark-updating": "it only sets a mark",
	"machine/reboot":        "the host must be empty",
	"machine/upload-bundle": "it only stores a file",
	"machine/read-bundle":   "it only reads",
	"move/reset-estimates":  "the guest keeps running",
	"operation/cancel":      "the guest keeps running",
	"record/note":           "it adds a record",
}

func TestEveryRequestThatChangesTheSiteIsGatedOrHarmless(t *testing.T) {
	for _, r := range Routes() {
		harmless := r.Effect == EffectRead || r.Effect == EffectInternal || r.Effect == EffectAccess
		for pattern := range ungated {
			matches, _ := path.Match(pattern, r.Name)
			harmless = harmless || matches
		}
		if r.Gated == harmless {
			t.Errorf("%s: Gated = %v; want either Gated, or a reason in ungated why it interrupts no guest", r.Name, r.Gated)
		}
	}
}
