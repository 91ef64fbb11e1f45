package cli

import (
	"cmp"
	"fmt"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/cli/update"
)

// PrintVersions prints one line with the installed versions of each host.
func PrintVersions(s *output.Screen, site update.Site) {
	for _, h := range site.Hosts {
		text := h.Problem
		if text == "" {
			text = describeVersions(h.Versions)
		}
		s.Printf("%-12s %-12s %s\n", h.Name, cmp.Or(h.Service, "-"), text)
	}
}

func describeVersions(v api.Versions) string {
	text := "runs " + v.Running
	for _, part := range [][2]string{
		{"good", v.Good},
		{"previous", v.Previous},
		{"on trial", v.Trial},
		{"rolled back", strings.Join(v.Refused, ", ")},
		{"last run ended by", v.Ended},
	} {
		if part[1] != "" {
			text += fmt.Sprintf(", %s %s", part[0], part[1])
		}
	}
	return text
}
