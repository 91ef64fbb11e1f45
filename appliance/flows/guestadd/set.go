package guestadd

import (
	"regexp"
	"slices"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/vm/importer"
)

var (
	setting = regexp.MustCompile(`^([a-z_]{1,64})=([^\r\n]+)$`)
	// ownSource lists the fields that the import or another flag must decide, because later steps depend on them.
	ownSource = []string{"name", "disks", "streams"}
)

// applySettings sets the fields of Import.Set in the guest's definition.
func (f Import) applySettings(site config.Site, m *importer.Imported) error {
	if len(f.Set) == 0 {
		return nil
	}
	text := string(m.Guest.YAML())
	for _, entry := range f.Set {
		match := setting.FindStringSubmatch(entry)
		if match == nil || slices.Contains(ownSource, match[1]) {
			return api.Misuse("guest add: --set %.60q: want FIELD=VALUE, with a field of a guest other than %s", entry,
				strings.Join(ownSource, ", "))
		}
		// In the canonical form, a field ends before the next line that is not indented.
		old := regexp.MustCompile(`(?m)^` + match[1] + `:.*\n(?: .*\n)*`)
		text = old.ReplaceAllLiteralString(text, "") + match[1] + ": " + match[2] + "\n"
	}
	// Read compares the guest with the others later, when the paths of its disks are known.
	g, err := site.ParseGuest("guest "+m.Guest.Name, []byte(text), nil)
	if err != nil {
		return api.Refusef("malformed",
			"guest %s is not valid with --set:\n%v", m.Guest.Name, config.WithoutPositions(err))
	}
	m.Guest = g
	return nil
}
