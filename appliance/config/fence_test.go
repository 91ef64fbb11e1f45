package config

import (
	"strings"
	"testing"
)

func TestFencesAreChecked(t *testing.T) {
	const site = `version: 1
site: s
hosts:
  - {name: a, role: server, lan_a: 10.0.0.1, memory_for_guests_mib: 64, bus_bridge: br, watchdog: {kind: device}, fence: {kind: ipmi, address: 10.0.9.1, user: u, password_file: /p}}
  - {name: b, role: server, lan_a: 10.0.0.2, memory_for_guests_mib: 64, bus_bridge: br, watchdog: {kind: device}, fence: FENCE}
  - {name: w, role: witness, lan_a: 10.0.0.3}
guests: []
`
	for _, tt := range []struct{ fence, want string }{
		{"{kind: ipmi, address: 10.0.9.2, user: u, password_file: /p}", ""},
		{"{kind: redfish, address: 'bmc-b.station:8443', user: u, password_file: /p, ca_file: /c, stay_off: true}", ""},
		{"{kind: ipmi, address: 'fd00::2', user: u, password_file: /p}", ""},
		{"{kind: exec, program: /usr/local/bin/strip}", ""},
		{"{}", ""},
		{"{kind: telepathy, address: 10.0.9.2, user: u, password_file: /p}", "want one of [ipmi redfish exec]"},
		{"{address: 10.0.9.2, user: u, password_file: /p}", "hosts[1].fence.kind"},
		{"{kind: ipmi, address: 10.0.9.1, user: u, password_file: /p}", "used by $.hosts[0].fence.address already"},
		{"{kind: ipmi, address: 'a b', user: u, password_file: /p}", "want an address or a name"},
		{"{kind: ipmi, address: '10.0.9.2:0', user: u, password_file: /p}", "want an address or a name"},
		{"{kind: ipmi, address: 10.0.9.2, password_file: /p}", "fence.user"},
		{"{kind: ipmi, address: 10.0.9.2, user: seventeen-letters, password_file: /p}", "IPMI allows at most 16"},
		{"{kind: ipmi, address: 10.0.9.2, user: u}", "fence.password_file"},
		{"{kind: ipmi, address: 10.0.9.2, user: u, password_file: /p, program: /x}", "only for kind exec"},
		{"{kind: exec, program: strip}", "fence.program"},
	} {
		_, err := Parse("site.yaml", []byte(strings.Replace(site, "FENCE", tt.fence, 1)))
		switch {
		case tt.want == "" && err != nil:
			t.Errorf("fence: %s: %v", tt.fence, err)
		case tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)):
			t.Errorf("fence: %s: error %v; want one with %q", tt.fence, err, tt.want)
		}
	}
}
