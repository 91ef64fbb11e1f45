package testbed

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The script runs with a PATH that has no test tool, and with an apt-get that changes nothing.
func TestInstallScriptNamesItsChangesOrRefusesTheSystem(t *testing.T) {
	const debian = "ID=debian\nVERSION_ID=13\nVERSION_CODENAME=trixie\n"
	for _, c := range []struct{ machine, system, uid, want string }{
		{"Darwin arm64", "", "0", "this machine is Darwin arm64"},
		{"Linux aarch64", debian, "0", "this machine is Linux aarch64"},
		{"Linux x86_64", "ID=fedora\nPRETTY_NAME='Fedora 44'\n", "0", "this machine runs Fedora 44"},
		{"Linux x86_64", "ID=debian\nVERSION_ID=11\n", "0", "need Debian 12 or 13"},
		{"Linux x86_64", debian, "1000", "once as root"},
		{"Linux x86_64", debian, "0", " qemu-system-x86 "},
	} {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"os-release": c.system,
			"uname":      "#!/bin/sh\necho " + c.machine,
			"id":         "#!/bin/sh\necho " + c.uid,
			"apt-get":    "#!/bin/sh\necho apt-get ran; exit 1",
			"sed":        "#!/bin/sh\nexec /bin/sed \"$@\"",
			"sort":       "#!/bin/sh\nexec /usr/bin/sort \"$@\"",
			"xargs":      "#!/bin/sh\nexec /usr/bin/xargs /bin/echo",
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		script := exec.Command("bash", "install.sh")
		script.Env = []string{"PATH=" + dir, "OS_RELEASE=" + dir + "/os-release"}
		out, err := script.CombinedOutput()
		before, _, ran := strings.Cut(string(out), "apt-get ran")
		wantRun := c.machine == "Linux x86_64" && c.system == debian && c.uid == "0"
		if err == nil || !strings.Contains(before, c.want) || ran != wantRun {
			t.Errorf("on %s with %q as user %s: %v:\n%s\nwant %q before apt-get; want apt-get to run: %v",
				c.machine, c.system, c.uid, err, out, c.want, wantRun)
		}
	}
}
