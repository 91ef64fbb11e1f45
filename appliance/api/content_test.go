package api

import (
	"reflect"
	"slices"
	"testing"

	"bumpless/appliance/identity/pki"
)

func TestEveryRequestFieldIsClassified(t *testing.T) {
	for _, r := range Routes() {
		lacksUnclassified := func(role string) bool { c := (Caller{Role: role}); return c.IsUser() && !c.May(unclassified) }
		if !r.checksContent() || !slices.ContainsFunc(r.Roles, lacksUnclassified) {
			continue
		}
		visitFields(reflect.New(r.request).Elem(), func(owner reflect.Type, name string, _ reflect.Value) {
			if _, listed := r.fieldEffect(owner, name); !listed {
				t.Errorf("%s: the field %q of %s is in no table of content.go", r.Name, name, owner)
			}
		})
	}
}

func TestUnlistedFieldIsForbiddenByDefault(t *testing.T) {
	r := *Move.Route
	r.request = reflect.TypeFor[struct {
		MoveRequest
		Skip bool `json:"skip"`
	}]()
	if err := r.Authorise(olga, []byte(`{"guest":"g","to":"b","skip":false}`)); err != nil {
		t.Errorf("Authorise() without the new field = %v; want nil", err)
	}
	if err := r.Authorise(olga, []byte(`{"guest":"g","skip":true}`)); err == nil {
		t.Error("Authorise() with the new field = nil; want a refusal")
	}
}

func TestContentAddsEffects(t *testing.T) {
	for _, tt := range []struct {
		route   *Route
		request string
		want    []Effect
	}{
		{StopGuest.Route, `{"guest":"g"}`, []Effect{EffectInterrupt}},
		{StopGuest.Route, `{"guest":"g","force":true}`, []Effect{EffectInterrupt, EffectUnprotect}},
		{StopGuest.Route, `{"FORCE":true}`, []Effect{EffectInterrupt, EffectUnprotect}},
		{StopGuest.Route, `{"force":false,"force":true}`, []Effect{EffectInterrupt, EffectUnprotect}},
		{Init.Route, `{}`, []Effect{EffectMembership}},
		{RemoveHost.Route, `{"discard_disks":true}`, []Effect{EffectMembership, EffectDiscard}},
	} {
		if got := tt.route.Effects([]byte(tt.request)); !slices.Equal(got, tt.want) {
			t.Errorf("%s %s: Effects() = %v; want %v", tt.route.Name, tt.request, got, tt.want)
		}
		if err := tt.route.Authorise(olga, []byte(tt.request)); (err == nil) != (len(tt.want) == 1) {
			t.Errorf("%s %s: Authorise() for an OPERATOR = %v", tt.route.Name, tt.request, err)
		}
	}
}

func TestOnlyAnEngineerHasTheDangerousEffects(t *testing.T) {
	if !slices.Equal(users, pki.Roles) {
		t.Errorf("users have the roles %v, but certificates have %v", users, pki.Roles)
	}
	for _, e := range []Effect{EffectUnprotect, EffectSplitBrain, EffectDiscard, EffectGuestSystem, EffectHostFiles} {
		for _, role := range append(slices.Clone(users), ServerRole, WitnessRole, "") {
			if got := (Caller{Role: role}).May(e); got != (role == Engineer) {
				t.Errorf("role %q: May(%s) = %v", role, e, got)
			}
		}
	}
}
