package cli

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"bumpless/appliance/api/openapi"
	"bumpless/appliance/cli/commands"
)

func TestExportPrintsTheFileUnchanged(t *testing.T) {
	run := func(args ...string) (string, int) {
		var out bytes.Buffer
		status := Program{Out: &out, Err: &out}.Main(t.Context(), append([]string{"site", "export"}, args...))
		return out.String(), status
	}
	if out, status := run("openapi"); status != commands.Done || out != openapi.Description {
		t.Errorf("export openapi = %.80q, status %d; want the description", out, status)
	}
	var wrapped struct{ Kind, Text string }
	out, _ := run("openapi", "--json")
	if err := json.Unmarshal([]byte(out), &wrapped); err != nil || wrapped.Text != openapi.Description {
		t.Errorf("export openapi --json = %.80q, %v; want the description in the field text", out, err)
	}
	for _, args := range [][]string{{}, {"nothing"}, {"openapi", "openapi"}} {
		if out, status := run(args...); status == commands.Done || !strings.Contains(out, "pass one of") {
			t.Errorf("export %q = %.80q, status %d; want a usage error", args, out, status)
		}
	}
}
