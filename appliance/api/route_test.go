package api

import (
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/pki"
)

// These rules are part of the threat model. The table in SECURITY.md pins the exact roles.
func TestRolesFitTheEffect(t *testing.T) {
	all := append(slices.Clone(pki.Roles), HostRole)
	// A daemon forwards these requests to another host.
	forwarded := []string{"guest/console", "guest/screen", "host/latency", "image/"}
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
		case r.Effect == EffectInternal && !slices.Equal(r.Roles, hosts):
			t.Errorf("%s is internal and has the roles %v; want hosts only", r.Name, r.Roles)
		case r.Effect == EffectInternal || r.Effect == EffectRead:
		case has(Viewer) || has(RoleManager):
			t.Errorf("%s has the effect %s and the roles %v; want no read-only role", r.Name, r.Effect, r.Roles)
		case has(HostRole) &&
			!slices.ContainsFunc(forwarded, func(p string) bool { return strings.HasPrefix(r.Name, p) }):
			t.Errorf("%s has the effect %s and allows hosts; want users only", r.Name, r.Effect)
		}
		if r.LargeResponse && r.Effect != EffectRead && r.Effect != EffectInternal {
			t.Errorf("%s has the effect %s, but duplicates of it are handled again", r.Name, r.Effect)
		}
	}
}

func TestAnIncompleteOrDuplicateDeclarationPanics(t *testing.T) {
	for what, r := range map[string]Route{
		"no roles":   {Name: "x", Effect: EffectRead, Summary: "x"},
		"no effect":  {Name: "x", Roles: everyone, Summary: "x"},
		"no summary": {Name: "x", Effect: EffectRead, Roles: everyone},
		"taken name": *Drain.Route,
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("declare() with %s did not panic", what)
				}
			}()
			declare(r)
		}()
	}
}
