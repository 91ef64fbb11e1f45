package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
)

// fakeSite records the changes that the menu makes.
type fakeSite struct {
	off       map[string]bool
	guests    map[string]string
	calls     []string
	bootError error
	forgotten int
}

func (f *fakeSite) call(words ...any) error {
	f.calls = append(f.calls, strings.TrimSpace(fmt.Sprintln(words...)))
	return nil
}

func (f *fakeSite) On(host string) bool { return !f.off[host] }
func (f *fakeSite) PowerOn(host string) error {
	f.off[host] = false
	return errors.Join(f.call("on", host), f.bootError)
}
func (f *fakeSite) PowerCut(host string) error                { f.off[host] = true; return f.call("off", host) }
func (f *fakeSite) SetDiskWarnings(host string, b byte) error { return f.call("disk", host, b) }
func (f *fakeSite) Hang(guest string) error                   { return f.call("hang", guest) }
func (f *fakeSite) setCable(h, n string, in bool) error       { return f.call("cable", h, n, in) }
func (f *fakeSite) injectFault() string                       { return "main1 did not trip" }
func (f *fakeSite) publisher(guest string) string             { return f.guests[guest] }
func (f *fakeSite) status(via string) (string, error)         { return "status of " + via, nil }
func (f *fakeSite) forget() error                             { f.forgotten++; return nil }
func (f *fakeSite) webLink(host string) (api.WebLink, error) {
	return api.WebLink{Link: "https://" + host}, nil
}

func newTestMenu() (*menu, *fakeSite, *strings.Builder) {
	f, out := &fakeSite{off: map[string]bool{}, guests: map[string]string{"main1": "host-a"}}, &strings.Builder{}
	return newMenu(f, out, "out/try/bumpless"), f, out
}

func TestMenuCommands(t *testing.T) {
	for _, c := range []struct{ input, calls, printed string }{
		{"cut host-a; restore host-a", "off host-a; on host-a", "Watch: the host rejoins"},
		{"cut host-a; cut host-a", "off host-a", "error: host-a is already off"},
		{"restore host-a", "", "error: host-a already has power"},
		{"pull host-b lan-b; plug host-b lan-b", "cable host-b lanb false; cable host-b lanb true", "is plugged in"},
		{"plug host-b bus", "", "error: the cable bus of host-b is already plugged in"},
		{"cut host-a; pull host-a bus; restore host-a", "off host-a; on host-a; cable host-a bus false", "is pulled"},
		{"fail host-b; repair host-b", "disk host-b 8; disk host-b 0", "is repaired"},
		{"fail witness", "", "SERVER is one of host-a, host-b"},
		{"hang main1", "hang main1", "guest.silent"},
		{"hang main2", "", "error: main2 is already silent"},
		{"fault", "", "FAULT of 8 kA: main1 did not trip"},
		{"cut host-a; status", "off host-a", "status of host-b"},
		{"pull host-a lan-a; status", "cable host-a lana false", "status of host-b"},
		{"web; cut witness", "off witness", "https://host-a"},
		{"cut host-a; cut host-b; cut witness; web", "off host-a; off host-b; off witness", "error: no host has power"},
		{"pull host-a", "", "type `pull HOST CABLE`, where CABLE is one of lan-a, lan-b, bus"},
		{"cut host-a host-b", "", "too many words"},
		{"explode", "", `there is no command "explode"`},
		{"; help", "", "out/try/bumpless status"},
	} {
		m, f, out := newTestMenu()
		for line := range strings.SplitSeq(c.input, ";") {
			m.execute(line)
		}
		if calls := strings.Join(f.calls, "; "); calls != c.calls || !strings.Contains(out.String(), c.printed) {
			t.Errorf("%q calls %q and prints\n%s\nwant %q and %q", c.input, calls, out, c.calls, c.printed)
		}
	}
}

func TestOnlyAHostThatItsWatchdogHasResetComesBack(t *testing.T) {
	m, f, out := newTestMenu()
	m.execute("cut host-a")
	m.execute("pull host-b lan-a")
	f.off["host-b"], f.bootError = true, errors.New("no memory")
	m.tend()
	m.tend()
	f.calls, f.bootError = nil, nil
	m.tend()
	m.tend()
	if want := []string{"on host-b", "cable host-b lana false"}; !slices.Equal(f.calls, want) {
		t.Errorf("the calls = %q; want %q", f.calls, want)
	}
	for _, line := range []string{"no memory", "host-b was reset by its watchdog", "main1 publishes from host-a"} {
		if strings.Count(out.String(), line) != 1 {
			t.Errorf("the output is\n%s\nwant %q once", out, line)
		}
	}
}

func TestTheSiteOutlastsItsInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, f, _ := newTestMenu()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		m.run(ctx, strings.NewReader(strings.Repeat("x", 100_000)+"\nhang main1"))
		if ctx.Err() == nil || f.forgotten < 60 || !slices.Equal(f.calls, []string{"hang main1"}) {
			t.Errorf("run ended with %v, after %d calls of forget and %q; want a minute", ctx.Err(), f.forgotten, f.calls)
		}
	})
}

func TestQuitEndsTheSite(t *testing.T) {
	m, f, _ := newTestMenu()
	if m.run(t.Context(), strings.NewReader("quit\nhang main1\n")); len(f.calls) > 0 {
		t.Errorf("the calls after quit = %q; want none", f.calls)
	}
}

func FuzzMenu(f *testing.F) {
	f.Add("cut host-a\npull host-a bus\nrestore host-a\nplug\nweb x")
	f.Fuzz(func(t *testing.T, input string) {
		m, _, _ := newTestMenu()
		m.out = io.Discard
		for line := range strings.Lines(input) {
			m.execute(line)
			m.tend()
		}
	})
}
