package cluster

import (
	"slices"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/identity/pki"
	"bumpless/ha/replicated"
)

func TestAUsersCommandNeedsTheRoleOfItsRoute(t *testing.T) {
	for _, route := range append(api.Routes(), nil) {
		for _, role := range append(slices.Clone(pki.Roles), "", api.ServerRole, api.AnonymousRole) {
			for _, force := range []bool{false, true} {
				c := replicated.Command{By: replicated.Requester{Name: "u", Role: role}, Force: force}
				want := route != nil && route.Effect != api.EffectRead && slices.Contains(pki.Roles, role) &&
					slices.Contains(route.Roles, role) && (!force || role == api.Engineer)
				if err := authorise(route, c); (err == nil) != want {
					t.Errorf("authorise(%v) by %q, force %v = %v; want allowed = %v", route, role, force, err, want)
				}
			}
		}
	}
}
