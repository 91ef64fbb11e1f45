//go:build linux

package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/api/openapi"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/frontend/metrics"
	"bumpless/appliance/frontend/snmp"
)

// export is a file that `bumpless site export` prints for another system.
type export struct {
	kind, summary string
	// content returns the file. It uses the target only if the file depends on the site.
	content func(*target) (string, error)
}

var exports = []export{
	{"alert-rules", "alert rules for Prometheus", fixed(metrics.AlertRules)},
	{"dashboard", "a dashboard for Grafana", fixed(metrics.Dashboard)},
	{"mib", "the SNMP MIB module BUMPLESS-MIB", func(*target) (string, error) { return snmp.MIB(), nil }},
	{"snmp-engines", "each host's SNMP engine ID, which a trap receiver needs", snmpEngines},
	{"icd", "the SCL file of the IEC 61850 server of the host that answers", exportICD},
	{"openapi", "the OpenAPI 3.1 description of the API", fixed(openapi.Description)},
}

func snmpEngines(t *target) (text string, err error) {
	site, err := t.load()
	for _, h := range site.Hosts {
		text += fmt.Sprintf("%s 0x%x\n", h.Name, snmp.EngineID(site.Site, h.Name))
	}
	return text, err
}

// fixed returns the content function of a file that is the same for every site.
func fixed(text string) func(*target) (string, error) {
	return func(*target) (string, error) { return text, nil }
}

func (p Program) exportCommand(v *localCommands, t *target) *cobra.Command {
	var kinds []string
	long := "KIND is one of:"
	for _, e := range exports {
		kinds = append(kinds, e.kind)
		long += fmt.Sprintf("\n    %-12s %s", e.kind, e.summary)
	}
	return &cobra.Command{
		Use:       "export KIND",
		Short:     "print a file that describes Bumpless to another system",
		Long:      long,
		ValidArgs: kinds,
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || !slices.Contains(kinds, args[0]) {
				return commands.Misuse("site export: pass one of %s", strings.Join(kinds, ", "))
			}
			text, err := exports[slices.Index(kinds, args[0])].content(t)
			if err != nil {
				return err
			}
			if v.JSON {
				return v.Answer("text", text, nil)
			}
			_, err = io.WriteString(p.Out, text) // the Screen would replace tabs
			return err
		},
	}
}
