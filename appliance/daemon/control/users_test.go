package control

import (
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/identity/pki"
)

func TestNoUserCreatesAnAccountWithMoreRights(t *testing.T) {
	site := config.Site{Users: []config.User{{Name: "anna", Role: api.Engineer}}}
	for _, own := range pki.Roles {
		by := api.Caller{Name: "sam", Role: own}
		for _, role := range pki.Roles {
			raises := false
			for _, rule := range api.EffectRules() {
				raises = raises || api.Caller{Role: role}.May(rule.Effect) && !by.May(rule.Effect)
			}
			if err := mayAddAccount(by, site, api.AccountRequest{User: "new", Role: role}); (err != nil) != raises {
				t.Errorf("%s adds a %s: %v; want a refusal: %v", own, role, err, raises)
			}
		}
	}
}

func TestRemovingAnAccount(t *testing.T) {
	anna, sam := api.Caller{Name: "anna", Role: api.Engineer}, api.Caller{Name: "sam", Role: api.SecurityAdmin}
	site := config.Site{Users: []config.User{{Name: "anna", Role: api.Engineer}, {Name: "sam", Role: api.SecurityAdmin}}}
	for _, c := range []struct {
		by      api.Caller
		request api.AccountRequest
		allowed bool
	}{
		{anna, api.AccountRequest{User: "sam"}, true},
		{anna, api.AccountRequest{User: "anna"}, false},
		{anna, api.AccountRequest{User: "anna", Force: true}, true},
		{anna, api.AccountRequest{User: "eve"}, false},
		{sam, api.AccountRequest{User: "anna"}, false},
		{sam, api.AccountRequest{User: "anna", Force: true}, false},
		{sam, api.AccountRequest{User: "sam"}, false},
	} {
		if rest, err := withoutAccount(c.by, site, c.request); (err == nil) != c.allowed || err == nil && len(rest) != 1 {
			t.Errorf("%s sends %+v: %v, %v; want it allowed: %v", c.by.Name, c.request, rest, err, c.allowed)
		}
	}
}
