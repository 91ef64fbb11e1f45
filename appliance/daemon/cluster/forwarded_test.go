package cluster

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/pki"
	"bumpless/ha/replicated"
)

// The test walks every kind of Raft command with every role.
func TestAForwardedCommandNeedsItsUsersRole(t *testing.T) {
	const members = "AddHost RemoveHost ReplaceHost"
	allowed := map[string]string{
		api.Operator: "BeginMove SetMaintenance Cancel MarkAlarms SetPower SetConfig " +
			"ResetEstimates PrepareDrain " + members,
		api.Installer:     members,
		api.SecurityAdmin: "RevokeCertificate CancelToken SetConfig",
	}
	kinds := reflect.TypeFor[replicated.Command]()
	for i := range kinds.NumField() {
		kind := kinds.Field(i)
		if kind.Type.Kind() != reflect.Pointer {
			continue
		}
		for _, role := range append(slices.Clone(pki.Roles), "") {
			for _, force := range []bool{false, true} {
				c := replicated.Command{By: replicated.Requester{Name: "u", Role: role}, Force: force}
				reflect.ValueOf(&c).Elem().Field(i).Set(reflect.New(kind.Type.Elem()))
				want := role == api.Engineer || !force && slices.Contains(strings.Fields(allowed[role]), kind.Name)
				if err := authoriseForwarded(c); (err == nil) != want {
					t.Errorf("%s by %q, force %v: authoriseForwarded() = %v", kind.Name, role, force, err)
				}
			}
		}
	}
}

func TestAServerForwardsOnlyASealInItsOwnName(t *testing.T) {
	s := replicated.NewState()
	s.Hosts["a"], s.Hosts["w"] = replicated.Host{Role: replicated.Server}, replicated.Host{Role: replicated.Witness}
	for _, c := range []struct {
		host, by string
		set      replicated.SetConfig
		want     bool
	}{
		{"a", "a", replicated.SetConfig{Base: 1, Seal: "x"}, true},
		{"a", "a", replicated.SetConfig{Base: 1, Seal: "x", Settings: "y"}, false},
		{"a", "w", replicated.SetConfig{Base: 1, Seal: "x"}, false},
		{"w", "w", replicated.SetConfig{Base: 1, Seal: "x"}, false},
	} {
		command := replicated.Command{By: replicated.Requester{Name: c.by, Role: replicated.RoleHost}, SetConfig: &c.set}
		if got := onlySeals(s, c.host, command); got != c.want {
			t.Errorf("onlySeals(%+v) = %v", c, got)
		}
	}
}
