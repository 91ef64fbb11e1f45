// Package web tests the web page in Chromium. The screenshots are in out/test/screenshots.
package web

import (
	"crypto/sha256"
	_ "embed"
	"fmt"
	"os"
	"testing"

	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/repo"
	"bumpless/appliance/testbed/station"
)

func TestMain(m *testing.M) {
	e2e.Suite{PerCPU: 1, Programs: []string{e2e.Bumpless, e2e.FakeQEMU}}.Main(m)
}

// axe is the unchanged file axe.min.js of the npm package axe-core 4.14.1, which checks accessibility.
//
//go:embed testdata/axe-core/axe.min.js
var axe string

const axeSHA256 = "29348999450cdf2849a8e70b7912fc2da85a849da39c0d0d5394f51d4a9ed95c"

// browser ends its test at the first error.
type browser struct {
	*station.Browser
	t   *testing.T
	url string
}

// openBrowser must be called before a test bed is started.
func openBrowser(t *testing.T) *browser {
	if got := fmt.Sprintf("%x", sha256.Sum256([]byte(axe))); got != axeSHA256 {
		t.Fatalf("axe-core has the hash %s; want %s", got, axeSHA256)
	}
	// The test has its own network namespace. Without IPv6, a host's power cycle changes no address there.
	if err := os.WriteFile("/proc/sys/net/ipv6/conf/default/disable_ipv6", []byte("1"), 0); !os.IsNotExist(err) {
		e2e.Must(t, err)
	}
	b, err := station.OpenBrowser(t.Context())
	e2e.Must(t, err)
	t.Cleanup(b.Close)
	return &browser{Browser: b, t: t}
}

func (b *browser) must(err error) {
	b.t.Helper()
	e2e.Must(b.t, err)
}

func (b *browser) open(path string) {
	b.t.Helper()
	b.must(b.Open(b.url + path))
	b.must(b.AwaitLive())
}

func (b *browser) await(text string) {
	b.t.Helper()
	b.must(b.Await(text))
}

func (b *browser) press(label string) {
	b.t.Helper()
	b.must(b.Press("main", label))
}

// check takes a screenshot, and reports what axe-core finds, script errors and violations of the CSP. It also reports a
// page that is wider than the screen.
func (b *browser) check(name string) {
	b.t.Helper()
	b.must(b.Screenshot(repo.Path("out/test/screenshots", name+".png")))
	loaded, err := b.Evaluate("typeof axe")
	b.must(err)
	if loaded == "undefined" {
		_, err = b.Evaluate(axe + `;""`)
		b.must(err)
	}
	found, err := b.Evaluate(`(async () => {
		document.body.toggleAttribute("data-keep", true) // holds the updates back
		const result = await axe.run({resultTypes: ["violations"], preload: false})
		document.body.toggleAttribute("data-keep", false)
		const found = result.violations.map(v => v.id + ": " + v.nodes.map(n => n.target + " " + n.failureSummary))
		if (document.documentElement.scrollWidth > innerWidth) found.push("the page scrolls sideways")
		return found.join("\n")
	})()`)
	b.must(err)
	problems, err := b.Problems()
	b.must(err)
	if found+problems != "" {
		b.t.Errorf("%s:\n%s\n%s", name, found, problems)
	}
}

// checkOnPhone checks the page on a desktop, and then on a phone in dark mode.
func (b *browser) checkOnPhone(name string) {
	b.t.Helper()
	b.check(name)
	b.must(b.SetScreen(360, true))
	b.check(name + "-phone")
	b.must(b.SetScreen(1280, false))
}
