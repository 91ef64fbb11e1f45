package qemu

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/protection"
	"bumpless/appliance/testbed/repo"
	"bumpless/appliance/testbed/station"
)

// A user adds a guest in a browser, starts its system from the boot menu on its screen, moves it, and types at its
// serial console. The guest starts on host-b, so the upload, the screen and the console all pass through host-a.
func TestE2ELongABrowserAddsAGuestAndUsesItsScreenAndConsole(t *testing.T) {
	c := launchCluster(t, testBudget, DefaultTiming(), func(o *ClusterOptions) {
		o.Guests = nil
		o.EditSite = func(text string) string { return text + "management: {web: {enabled: true}}\n" }
	})
	s, folder := lightened(protection.Defaults()), t.TempDir()
	s.GocbRef, s.GooseAPPID = FakeRef(2), 0x1002
	t.Setenv("LOADER", "timeout menu-force") // the guest boots only after a key was pressed
	c.makeBootDisk(folder, s)
	must(t, os.Truncate(filepath.Join(folder, "boot.qcow2"), 300<<20)) // more than the web server's memory
	xml := filepath.Join(folder, "prot2.xml")
	must(t, os.WriteFile(xml,
		[]byte(strings.NewReplacer("DIR", "/vendor", "BRIDGE", BusBridge).Replace(domain)), 0o600))

	b, err := station.OpenBrowser(t.Context())
	must(t, err)
	defer b.Close()
	var link api.WebLink
	e2e.WaitFor(t, "the web page", func() bool {
		link, err = api.GetWebLink.Call(within(t), c.Client(hostA), api.Nothing{})
		return err == nil && b.LogInWithLink(link.Link) == nil
	})
	guest := strings.TrimSuffix(link.URL, "/") + "/guests/prot2"
	show := func(text, screenshot string) {
		t.Helper()
		must(t, b.Await(text))
		must(t, b.Screenshot(repo.Path("out/test/screenshots", "real-"+screenshot+".png")))
	}

	must(t, b.Press("nav", "Guests"))
	must(t, b.Press("main", "Add guests"))
	must(t, b.ChooseFiles("[name=definitions]", xml))
	must(t, b.ChooseFiles("[name=files]", filepath.Join(folder, "boot.qcow2"), filepath.Join(folder, "data.img")))
	must(t, b.Type("[name=preferred-host]", fmt.Sprint(hostB, "\t", testBudget.Milliseconds(), "\r")))
	show("would add guest prot2", "add-checked")
	must(t, b.Type("#for-real", "\r"))
	show("Show the guests", "add-done")
	must(t, b.Open(guest))
	show("prot2 is running on host-b", "guest")

	must(t, b.Press("main", "Serial console"))
	show("Reboot Into Firmware", "console-menu")
	must(t, b.Open(guest+"/screen"))
	must(t, b.AwaitTrue(`(c => c.getContext("2d").getImageData(0, 0, c.width, c.height).data.
		some((value, i) => i % 4 < 3 && value > 100))(document.querySelector("#screen canvas"))`))
	show("Connected.", "screen")
	must(t, b.Type("#screen", "\r"))
	_, err = c.Observer.Wait(s.GocbRef, 2*time.Minute, func(x Sighting) bool { return x.Report.DiskPasses > 0 })
	must(t, err)

	must(t, b.Open(guest+"/console"))
	must(t, b.Await("The guest runs on host-b"))
	c.mustRun(hostA, "guest", "move", "prot2", hostA)
	must(t, b.Await("The guest runs on host-a"))
	must(t, b.Type("#console textarea", "typed in a browser\r"))
	show("typed in a browser", "console") // only the guest echoes what is typed

	must(t, b.Open(guest))
	must(t, b.Type("[name=to]", hostB))
	must(t, b.Press("main", "Move…"))
	must(t, b.Press("main", "Move the guest"))
	must(t, b.AwaitTrue(`location.pathname.startsWith("/moves/")`))
	must(t, b.Open(guest))
	must(t, b.Await("prot2 is running on host-b"))
	c.recordsBlackout("prot2")
	must(t, b.Open(strings.TrimSuffix(link.URL, "/")+"/records"))
	show("guest prot2", "records")
	must(t, b.Press("tbody", "host-"))
	show("Verdict", "record")

	if problems, err := b.Problems(); problems != "" || err != nil {
		t.Errorf("the browser reports %s, %v", problems, err)
	}
}
