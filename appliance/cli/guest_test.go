package cli

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/config"
)

// guestLine runs a command with in as its standard input, and returns its output and exit status.
func guestLine(t *testing.T, f *apitest.Daemon, in string, words ...string) (out string, status int) {
	t.Helper()
	site := filepath.Join(t.TempDir(), "site.yaml")
	if err := os.WriteFile(site, config.Example, 0o600); err != nil {
		t.Fatal(err)
	}
	var o bytes.Buffer
	screen := &output.Screen{Out: &o, Now: time.Now}
	at := &target{ctx: context.Background(), site: site, program: Program{In: strings.NewReader(in)}}
	v := &localCommands{&commands.Runner{
		Screen: screen,
		Prefix: "bumpless ",
		In:     at.program.In,
		Open:   func() (api.Conn, error) { return f.Conn(), nil },
	}}
	status = v.Execute(context.Background(), v.Root("test", v.guestCommand(at)), words, screen)
	return o.String(), status
}

const domain = `<domain type="kvm"><name>hmi</name><memory unit="GiB">2</memory><vcpu>2</vcpu><os firmware="efi"><type machine="q35">hvm</type></os>
<devices><disk type="file" device="disk"><driver type="qcow2"/><source file="/srv/hmi.qcow2"/><target dev="vda" bus="virtio"/></disk>
<interface type="bridge"><mac address="52:54:00:00:05:01"/><source bridge="br-bus"/><model type="virtio"/></interface></devices></domain>`

const complete = "name: x\nmemory_mib: 64\nbudget_ms: 1000\nmac: 52:54:00:00:05:02\nkernel: /k\ninitrd: /i\n"

func TestGuestCommands(t *testing.T) {
	for _, c := range []struct {
		what, in, line, asked, out string
		status                     int
	}{
		{"a definition", complete, "guest add -", `"definition":"name: x\nmemory_mib: 64\n`,
			"host-a can run it", commands.Done},
		{"libvirt's XML", domain, "guest add - --disks shared --budget-ms 200 --off", `budget_ms: 200`,
			"host-a can run it", commands.Done},
		{"XML on an unknown network", strings.Replace(domain, "br-bus", "virbr0", 1), "guest add - --disks shared", "",
			"--network virbr0=station", commands.Refused},
		{"that network, named", strings.Replace(domain, "br-bus", "virbr0", 1),
			"guest add - --disks shared --network virbr0=station", "network: station", "", commands.Done},
		{"an import changes nothing", domain, "guest add --dry-run - --disks shared", "", "firmware: uefi",
			commands.Done},
		{"import of a valid definition", complete, "guest add --dry-run -", "", "name: x", commands.Done},
		{"import of an invalid definition", complete + "hypervisor: xen\ntpm: true\n", "guest add --dry-run -", "",
			"$.tpm: a guest under Xen cannot have this yet", commands.Refused},
		{"import of XML that no server can run", strings.Replace(domain, ">2</memory>", ">900</memory>", 1),
			"guest add --dry-run - --disks shared", "", "fits no server", commands.Refused},
		{"an import of xl's own file", "name = \"x\"\ntype = \"pvh\"\nmemory = 512\n", "guest add --dry-run -", "",
			"write a guest definition", commands.Refused},
		{"xl's own file", "name=\"x\"\n", "guest add -", "", "write a guest definition", commands.Refused},
		{"an edit by a file", "", "guest edit main1 /dev/null", `guest/edit {"guest":"main1"`, "", commands.Done},
		{"two networks, each named", strings.Replace(domain, "br-bus", "virbr0", 1),
			"guest add - --disks shared --network virbr0=station --network virbr1=process", "network: station", "",
			commands.Done},
		{"a network without its name", domain, "guest add - --network station", "",
			`"--network" flag: want NAME=NETWORK`, commands.Misused},
		{"a definition without a budget", strings.Replace(complete, "budget_ms: 1000\n", "", 1),
			"guest add - --budget-ms 200 --preferred-host host-b", `budget_ms: 200\n`, "", commands.Done},
		{"a definition with a budget", "name: x\nbudget_ms: 100\n", "guest add - --budget-ms 200", "",
			"the file already sets budget_ms: change it there", commands.Misused},
		{"a definition, and a flag for XML", "name: x\n", "guest add - --network a=station", "",
			"--network is for files of libvirt", commands.Misused},
		{"XML with a host", domain, "guest add - --disks shared --preferred-host host-b", "preferred_host: host-b", "",
			commands.Done},
		{"XML with a mistyped number", strings.Replace(domain, ">2</memory>", ">2o</memory>", 1), "guest add -", "",
			`memory (line 1): "2o": want a whole number`, commands.Refused},
		{"libvirt's XML with --json", domain, "guest add - --disks shared --json",
			`"file":"definition of guest hmi"`, "Linux will name this port enp0s2", commands.Done},
		{"an unknown kind of disks", domain, "guest add - --disks nfs", "", "want shared or local", commands.Misused},
		{"no file", "", "guest add", "", "FILE is missing", commands.Misused},
		{"a missing file", "", "guest add /none.yaml", "", "no such file", commands.Misused},
		{"export", "", "guest export main1", `definition`, "name: main1", commands.Done},
		{"remove", "", "guest remove main1 --dry-run", `guest/remove {"guest":"main1","dry_run":true`, "",
			commands.Done},
		{"recent console output", "", "guest console main1 --no-follow", `"no_follow":true`, "login: ", commands.Done},
	} {
		f := &apitest.Daemon{}
		out, status := guestLine(t, f, c.in, strings.Fields(c.line)...)
		if status != c.status || !strings.Contains(out, c.out) ||
			!strings.Contains(strings.Join(f.All(), "\n"), c.asked) {
			t.Errorf("%s: %s = %d\n%s\nasked %q; want %d, %q, asked %q", c.what, c.line, status, out, f.All(), c.status,
				c.out, c.asked)
		}
		if strings.Contains(out, "\x1b") {
			t.Errorf("%s: the guest's escape sequence reached the terminal: %q", c.what, out)
		}
	}
}
