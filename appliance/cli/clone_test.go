package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/appliance/cli/commands"
)

// scada returns a fake daemon that knows one guest, "scada", with a disk at path.
func scada(path string, g api.Guest, diskHost string) *apitest.Daemon {
	status := apitest.Site
	g.Name = "scada"
	status.Guests = []api.Guest{g}
	text := "name: scada\nmemory_mib: 64\nbudget_ms: 300\nmac: 52:54:00:00:02:01\ndisks: [{path: " + path +
		", kind: local, size_mib: 1}]\n"
	return &apitest.Daemon{
		Known:   &status,
		Defined: &api.GuestDefinition{Guest: "scada", Text: text, DiskHost: diskHost},
	}
}

func TestClonePreconditions(t *testing.T) {
	folder := t.TempDir()
	disk := filepath.Join(folder, "scada.img")
	for _, path := range []string{disk, filepath.Join(folder, "scada-old.img")} {
		if err := os.WriteFile(path, make([]byte, 1<<20), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	off, on := api.Guest{}, api.Guest{WantRunning: true, Owner: "host-a", MayRun: []string{"host-a"}}
	for _, c := range []struct {
		what   string
		of     *apitest.Daemon
		line   string
		out    string
		status int
	}{
		{"stopped guest", scada(disk, off, "host-a"), "guest clone scada scada-test --dry-run", "host-a can run it",
			commands.Done},
		{"note about the disk", scada(disk, off, ""), "guest clone scada scada-test --dry-run",
			"copied to " + folder + "/scada-test.img", commands.Done},
		{"running guest", scada(disk, on, "host-a"), "guest clone scada scada-test", "run `bumpless stop scada` first",
			commands.Refused},
		{"disks on another host", scada(disk, off, "host-b"), "guest clone scada scada-test",
			"are on host host-b: run the command there", commands.Refused},
		{"missing disk", scada("/none/scada.img", off, ""), "guest clone scada scada-test",
			"run the command on the server that has it", commands.Refused},
		{"a block device", scada("/dev/null", off, ""), "guest clone scada scada-test", "is a block device",
			commands.Refused},
		{"destination file exists", scada(disk, off, ""), "guest clone scada scada-old", "scada-old.img already exists",
			commands.Refused},
		{"a name that is taken", scada(disk, off, ""), "guest clone scada scada", "give the clone another name",
			commands.Refused},
		{"invalid name", scada(disk, off, ""), "guest clone scada Scada_2", "want 1 to 32 of a-z", commands.Misused},
		{"no name", scada(disk, off, ""), "guest clone scada", "run `bumpless guest clone scada NEW`",
			commands.Misused},
		{"no guest", scada(disk, off, ""), "guest clone", "GUEST is one of: scada", commands.Misused},
	} {
		out, status := guestLine(t, c.of, "", strings.Fields(c.line)...)
		if status != c.status || !strings.Contains(out, c.out) {
			t.Errorf("%s: %s = %d\n%s\nwant %d, %q", c.what, c.line, status, out, c.status, c.out)
		}
		for _, asked := range c.of.All() {
			if strings.HasPrefix(asked, "guest/") && !strings.Contains(asked, `"off":true,"dry_run":true`) {
				t.Errorf("%s: %s asked %s; want no change", c.what, c.line, asked)
			}
		}
	}
}
