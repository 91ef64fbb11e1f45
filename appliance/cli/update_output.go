package cli

import (
	"cmp"

	"bumpless/appliance/cli/output"
	"bumpless/appliance/flows/update"
)

// PrintVersions prints one line with the installed versions of each host.
func PrintVersions(s *output.Screen, site update.Site) {
	for _, h := range site.Hosts {
		text := h.Problem
		if text == "" {
			text = h.Versions.Describe()
		}
		s.Printf("%-12s %-12s %s\n", h.Name, cmp.Or(string(h.Sleep), string(h.Service), "-"), text)
	}
}
