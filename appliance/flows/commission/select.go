package commission

import (
	"slices"
	"strings"

	"bumpless/appliance/api"
)

// Selection selects drills. Each entry is KIND or KIND:TARGET.
type Selection struct {
	Only []string // empty for all drills
	Skip []string
}

func matches(entry string, d api.DrillRequest) bool {
	return entry == d.Kind || entry == d.Kind+":"+d.Target
}

// check returns a usage error for an entry that matches none of the drills, because a mistyped --skip would run a drill
// that the user does not want.
func (s Selection) check(drills []api.DrillRequest) error {
	var kinds []string
	for _, k := range api.DrillKinds {
		kinds = append(kinds, k.Name)
	}
	for _, entry := range slices.Concat(s.Only, s.Skip) {
		if !slices.Contains(kinds, entry) &&
			!slices.ContainsFunc(drills, func(d api.DrillRequest) bool { return matches(entry, d) }) {
			return api.Misuse("site commission: the site has no drill %.80q: pass KIND, KIND:GUEST or KIND:SERVER; "+
				"the kinds are %s", entry, strings.Join(kinds, ", "))
		}
	}
	return nil
}

func (s Selection) has(d api.DrillRequest) bool {
	match := func(entry string) bool { return matches(entry, d) }
	return (len(s.Only) == 0 || slices.ContainsFunc(s.Only, match)) && !slices.ContainsFunc(s.Skip, match)
}
