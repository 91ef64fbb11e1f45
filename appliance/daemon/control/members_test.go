package control

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"bumpless/ha/replicated"
)

func TestAHostThatIsAddedIsReadFromTheSiteFileAsItIsNow(t *testing.T) {
	file := filepath.Join(t.TempDir(), "site.yaml")
	b := &Backend{SiteFile: file, Self: "host-a"}
	text := `version: 1
site: s
hosts:
  - {name: host-a, role: server, lan_a: 10.0.0.1, memory_for_guests_mib: 64, bus_bridge: br, watchdog: {kind: device}}
`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := b.hostOfFile("host-c"); err == nil || !strings.Contains(err.Error(), "add it there first") {
		t.Errorf("hostOfFile(host-c) = %v; want what to do", err)
	}
	got, err := b.hostOfFile("host-a")
	if err != nil || got.Role != replicated.Server || got.MemoryMiB != 64 || !slices.Equal(got.LogAddresses, []string{"10.0.0.1:7001"}) || !slices.Equal(got.APIAddresses, []string{"10.0.0.1:7002"}) {
		t.Errorf("hostOfFile(host-a) = %+v, %v; want the host as the file has it", got, err)
	}
}
