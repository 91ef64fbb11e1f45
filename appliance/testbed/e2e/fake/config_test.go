package fake

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// cli runs a bumpless command as root on a host, passing only the host file. An error includes the output.
func (c *fakeCluster) cli(host string, args ...string) (string, error) {
	out, err := c.Bed.Host(host).Exec(within(c.t),
		append([]string{c.Options().Binary, "--host-file", HostFile}, args...)...)
	return string(out), err
}

// expect runs a command line, and ends the test unless it succeeds and prints want.
func (c *fakeCluster) expect(want, host string, args ...string) string {
	c.t.Helper()
	out, err := c.cli(host, args...)
	if err != nil || !strings.Contains(out, want) {
		c.t.Fatalf("bumpless %s = %v\n%s\nwant %q", strings.Join(args, " "), err, out, want)
	}
	return out
}

// expectRefusal runs a command line, and ends the test unless it fails with want.
func (c *fakeCluster) expectRefusal(want, host string, args ...string) {
	c.t.Helper()
	if out, err := c.cli(host, args...); err == nil || !strings.Contains(out+err.Error(), want) {
		c.t.Fatalf("bumpless %s = %v\n%s\nwant a refusal with %q", strings.Join(args, " "), err, out, want)
	}
}

// file writes a file that every host can read, and returns its path.
func (c *fakeCluster) file(name, text string) string {
	c.t.Helper()
	path := filepath.Join(c.Options().Dir, name)
	must(c.t, os.WriteFile(path, []byte(text), 0o700))
	return path
}

// changeSiteFile edits the site file and applies it. No daemon is restarted.
func (c *fakeCluster) changeSiteFile(edit func(string) string) string {
	c.t.Helper()
	text, err := os.ReadFile(c.SiteFile())
	must(c.t, err)
	must(c.t, os.WriteFile(c.SiteFile(), []byte(edit(string(text))), 0o600))
	return c.expect("is in force", hostA, "config", "apply", c.SiteFile())
}

// awaitSaved waits until a host has the revision on its disk.
func (c *fakeCluster) awaitSaved(host string, revision int) {
	c.t.Helper()
	dir := filepath.Join(c.Options().Dir, host, "state")
	e2e.WaitFor(c.t, fmt.Sprintf("%s to save revision %d", host, revision), func() bool {
		saved, err := config.Local{StateDir: dir, RunDir: dir}.Saved()
		return err == nil && saved.Site.Revision == revision
	})
}

func hasAlarm(id api.AlarmKind) func(api.Status) bool {
	return func(s api.Status) bool {
		return slices.ContainsFunc(s.Alarms, func(a api.Alarm) bool { return a.Is(id) })
	}
}

func TestE2EConfigApplyShowAndRollback(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	from := time.Now()
	c.expect("no change; revision 1", hostB, "config", "apply", c.SiteFile())
	shown := c.expect("revision: 1\n", WitnessHost, "config", "show")
	c.expect("no change; revision 1", hostA, "config", "apply", c.file("shown.yaml", shown))

	c.expectRefusal("nothing to roll back", hostA, "config", "rollback")
	c.expectRefusal("bad.yaml:2:10: $.version", hostA, "config", "apply",
		c.file("bad.yaml", strings.Replace(shown, "version: 1", "version: 7", 1)))

	// One revision changes a setting and a guest, and adds a user and a guest whose stream is in an SCL file.
	c.file("station.scd", `<SCL><IED name="PROT2"><AccessPoint name="P"><Server><LDevice inst="LD0"><LN0>
		<GSEControl name="gcbTrip" datSet="d"/></LN0></LDevice></Server></AccessPoint></IED></SCL>`)
	hash, err := config.HashPassword("correct horse")
	must(t, err)
	next := strings.NewReplacer("margin_ms: 30", "margin_ms: 40", "budget_ms: 1200", "budget_ms: 1100").Replace(shown) +
		"  - " + strings.ReplaceAll(definitionOf(2), "\n", "\n    ") +
		"streams: [{scd: station.scd, ied: PROT2, max_time_ms: 5000}]\n" +
		fmt.Sprintf("users: [{name: ann, role: VIEWER, password: %q}]\n", hash)
	path := c.file("next.yaml", next)
	c.expect("~ move.margin_ms: 30 -> 40", hostB, "config", "apply", path, "--dry-run")
	c.expect("revision: 1\n", hostB, "config", "show")
	if out := c.expect("revision 2 is in force", hostB, "config", "apply", path); strings.Contains(out, hash) {
		t.Errorf("the differences show a password hash:\n%s", out)
	}
	c.expect("no change; revision 2", hostA, "config", "apply", path)
	must(t, os.Remove(filepath.Join(c.Options().Dir, "station.scd"))) // no server reads it
	for _, host := range c.Options().Hosts {
		c.awaitSaved(host, 2)
	}
	c.waitFor("has its new budget", guest1, func(g api.Guest) bool { return g.BudgetMs == 1100 })
	if out := c.expect(guest1, hostB, "guest", "export", guest1, "--json"); strings.Contains(out, "pending_restart") {
		t.Errorf("a new budget needs no restart:\n%s", out)
	}
	e2e.AwaitStream(t, c.Cluster, hostA, "prot2", "on-time")
	e2e.AwaitStream(t, c.Cluster, hostB, "prot2", "on-time")

	c.expectRefusal("--prune", hostA, "config", "rollback")
	c.expectRefusal("bumpless guest stop prot2", hostA, "config", "rollback", "--prune")
	c.power("prot2", api.StopGuest)
	c.waitFor("is off", "prot2", func(g api.Guest) bool { return len(g.MayRun) == 0 })
	c.expect("revision 3 is in force", hostA, "config", "rollback", "1", "--prune")
	for _, want := range []string{"initial configuration", "root@host-b (ENGINEER)",
		"settings changed, guest prot1 changed, guest prot2 added", "rollback to revision 1"} {
		c.expect(want, WitnessHost, "config", "history")
	}
	// A rollback neither removes an account nor restores it.
	c.expect("done", hostA, "user", "remove", "ann")
	c.expect("no change; revision 4", hostA, "config", "rollback")
	c.expect("no change; revision 4", hostA, "config", "apply", c.SiteFile())
	c.waitFor("has kept its number", guest1, func(g api.Guest) bool { return g.Number == 1 })
	c.expect(`"prot2": 2`, hostB, "config", "show") // the number of a removed guest stays reserved
	c.undisturbed(1, from)
}

func TestE2EConcurrentEditsDoNotOverwriteEachOther(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)

	// While one user's editor is open, another user commits a change.
	other := c.file("other.yaml", strings.Replace(c.SiteText(), "margin_ms: 30", "margin_ms: 40", 1))
	editor := c.file("editor",
		fmt.Sprintf(
			"#!/bin/sh\nset -e\n%s --host-file %s config apply %s\nsed -i 's/timeout_s: 600/timeout_s: 500/' \"$1\"\n",
			c.Options().Binary, HostFile, other))
	out := c.shell(hostB, fmt.Sprintf("TMPDIR=/run EDITOR=%s %s --host-file %s config edit 2>&1 || true",
		editor, c.Options().Binary, HostFile))
	if !strings.Contains(out, "based on revision 1, but revision 2") || !strings.Contains(out, "your text is in") {
		t.Errorf("config edit = %q; want a conflict, and the path of the text", out)
	}
	if shown := c.expect("margin_ms: 40", hostA, "config", "show"); !strings.Contains(shown, "timeout_s: 600") {
		t.Errorf("the refused edit was applied:\n%s", shown)
	}

	// Changes of different guests do not conflict.
	var adds sync.WaitGroup
	for i, host := range []string{hostA, hostB, hostA} {
		path := c.file(fmt.Sprintf("guest%d.yaml", i), definitionOf(i+2))
		adds.Go(func() {
			if out, err := c.cli(host, "guest", "add", "--off", path); err != nil {
				t.Errorf("guest add on %s = %v\n%s", host, err, out)
			}
		})
	}
	adds.Wait()
	if shown := c.expect("revision: 5\n", hostA, "config", "show"); strings.Count(shown, "- name: prot") != 4 {
		t.Errorf("want four guests:\n%s", shown)
	}
}

func TestE2EDaemonStartsAloneWithBrokenHostFile(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	c.changeSiteFile(func(text string) string { return strings.Replace(text, "margin_ms: 30", "margin_ms: 40", 1) })
	c.awaitSaved(hostA, 2)
	for _, host := range c.Options().Hosts {
		must(t, c.Bed.PowerCut(host))
	}
	hostFile := filepath.Join(c.Options().Dir, hostA, filepath.Base(HostFile))
	good, err := os.ReadFile(hostFile)
	must(t, err)
	if strings.Contains(string(good), "margin_ms") || strings.Contains(string(good), guest1) {
		t.Errorf("the host file has site settings:\n%s", good)
	}
	must(t, os.WriteFile(hostFile, []byte("version: [\n"), 0o644))

	must(t, c.PowerOn(hostA))
	c.status(hostA, "an alarm for the host file", hasAlarm(api.AlarmConfigLocalFile))
	c.expect("margin_ms: 40", hostA, "config", "show")
	c.expectRefusal("leader", hostA, "config", "rollback")

	must(t, c.PowerOn(WitnessHost))
	c.awaitFrame(hostA, 1)
	must(t, os.WriteFile(hostFile, good, 0o644))
	c.status(hostA, "the alarm to end", func(s api.Status) bool { return !hasAlarm(api.AlarmConfigLocalFile)(s) })
}

func TestE2EConfigApplyChangesAnAddedGuest(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) { o.Guests[0].Group = "bay-1" })
	c.awaitFrame(hostA, 1)
	c.expect("prot2 is part of the site, and is started\n  host-a and host-b can run it\n", hostA,
		"guest", "add", c.file("prot2.yaml", definitionOf(2)))
	c.waitFor("runs", "prot2", func(g api.Guest) bool { return g.Owner != "" })
	c.changeSiteFile(func(text string) string {
		return text + "  - " + strings.ReplaceAll(definitionOf(2), "\n", "\n    ") + "redundancy_group: bay-1\n"
	})
	c.waitFor("has its group", "prot2", func(g api.Guest) bool { return g.Group == "bay-1" })
}

func TestE2EARollbackDoesNotStartAGuestOnOutdatedDisks(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	image := DiskDir + "/prot2.img"
	c.shell(hostB, "truncate -s 2M "+image)
	diskless := definitionOf(2) + "preferred_host: host-a\nautostart: false\n"
	c.addGuest(api.GuestRequest{Definition: diskless + "disks: [{path: " + image + ", kind: local, size_mib: 2}]\n"})
	c.shell(hostA, "truncate -s 2M "+image+" && touch -d '1 hour ago' "+image) // as an earlier move leaves it
	definition := func() api.GuestDefinition {
		d, err := api.GetDefinition.Call(within(t), c.Client(hostA), api.GuestNameRequest{Guest: "prot2"})
		must(t, err)
		return d
	}
	_, err := api.EditGuest.Call(within(t), c.Client(hostA), api.GuestRequest{
		Guest:      "prot2",
		Definition: diskless,
		PrevIndex:  definition().Index,
	})
	must(t, err)

	c.expectRefusal("its preferred host has the older images", hostA, "config", "rollback", "2")
	c.shell(hostA, "mv "+image+" "+image+".old")
	c.expect("revision 4 is in force", hostA, "config", "rollback", "2")
	if got := definition().DiskHost; got != hostB {
		t.Errorf("DiskHost after the rollback = %q; want %s", got, hostB)
	}

	c.shell(hostA, "mv "+image+".old "+image)
	c.expect("removed from the site", hostA, "guest", "remove", "prot2")
	c.expectRefusal("its preferred host has the older images", hostA, "config", "rollback")
}

func TestE2EAQEMUBinaryThatAServerLacksIsRefused(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	next := strings.Replace(c.expect("binary: ", hostA, "config", "show"), "binary: ", "binary: /missing", 1)
	c.expectRefusal("could not start guests: qemu.binary", hostB, "config", "apply", c.file("next.yaml", next))
}
