package frontends

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

func TestTheMMSProcessCanOnlyDrainAndResume(t *testing.T) {
	site := config.Site{}
	live := config.NewLive(site)
	authenticate := mmsSpec(Deps{Config: live}).Authenticate
	if c, err := authenticate("gateway", api.Drain.Route); err == nil {
		t.Errorf("without drain_clients, the process acts as %+v", c)
	}
	site.Management.IEC61850.DrainClients = []string{"gateway"}
	live.Set(&config.Snapshot{Site: site})
	for _, r := range api.Routes() {
		c, err := authenticate("gateway", r)
		if slices.Contains([]string{"host/drain", "host/resume"}, r.Name) != (err == nil) ||
			err == nil && c != (api.Caller{Name: "gateway@iec61850", Role: api.Operator}) {
			t.Errorf("%s: the client is %+v, %v", r.Name, c, err)
		}
		if c, err := authenticate("root", r); err == nil {
			t.Errorf("%s: a client that is not listed is %+v", r.Name, c)
		}
	}
}

// An empty file must not turn the port for TLS into a port without TLS.
func TestMMSNeedsAUsableAuthority(t *testing.T) {
	site := config.Site{StateDir: t.TempDir(), Numbers: config.Numbers{Hosts: map[string]int{"a": 1}}}
	host := config.Host{Name: "a", Management: config.HostManagement{Address: "192.0.2.1"}}
	path := filepath.Join(site.StateDir, "ca.crt")
	site.Management.IEC61850 = config.IEC61850{Enabled: true, ClientCAFile: path}
	for _, state := range []string{"missing", "empty"} {
		if _, _, err := mmsSettings(site, host); err == nil {
			t.Errorf("mmsSettings() accepts a file that is %s", state)
		}
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
