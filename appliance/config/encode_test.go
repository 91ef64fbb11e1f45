package config

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

func mustParse(t testing.TB, text []byte) Site {
	t.Helper()
	s, err := Parse("site.yaml", text)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return s
}

// edited parses the example configuration after replacing text in it. The arguments in oldNew alternate between a
// string to find and its replacement.
func edited(t *testing.T, oldNew ...string) Site {
	t.Helper()
	text := string(Example)
	for pair := range slices.Chunk(oldNew, 2) {
		if !strings.Contains(text, pair[0]) {
			t.Fatalf("the example does not contain %q", pair[0])
		}
		text = strings.Replace(text, pair[0], pair[1], 1)
	}
	return mustParse(t, []byte(text))
}

const testHash = "pbkdf2-sha256:1000:MDEyMzQ1Njc4OWFiY2RlZg:cBg8D2DungRB9k76szThf5ehfyBz991ay6PT8Srwk4M"

// unusual is a list of edits that sets fields with non-zero defaults to zero, and adds strings that resemble other
// YAML types.
var unusual = []string{
	"leader_lease_ms: 1000", "leader_lease_ms: 0",
	"role: OPERATOR}", "role: VIEWER}",
	"restore: act", "restore: off",
	"cmdline: console=ttyS0", "cmdline: \"1e3\"\n    autostart: false\n    streams: [{goose: 'a$b', conf_rev: 7}, " +
		"{sv: \"4000\", rate_per_s: 4800}]",
	"bus_bridge: br-bus", "bus_bridge: br-bus\n    networks: {\"1\": \"2\", \"true\": \"null\"}",
	"qemu:", "health: {thresholds: [{rule: disk_write, degraded: 0}]}\nusers: [{name: ann, role: VIEWER, password: \"" +
		testHash + "\"}]\nqemu:",
}

func TestCanonicalFormKeepsEveryValue(t *testing.T) {
	for _, site := range []Site{edited(t), edited(t, unusual...)} {
		again := mustParse(t, site.YAML())
		if changes := Diff(site, again); len(changes) > 0 {
			t.Errorf("Parse(YAML()) differs: %v", changes)
		}
		if !bytes.Equal(again.YAML(), site.YAML()) {
			t.Errorf("YAML() is not stable:\n%s\nthen:\n%s", site.YAML(), again.YAML())
		}
	}
}

func TestExplicitDefaultIsNotAChange(t *testing.T) {
	plain, explicit := edited(t), edited(t,
		"    vcpus: 2\n", "    vcpus: 2\n    autostart: true\n    os: linux\n", "  election_ms: 500", "  # none")
	if changes := Diff(plain, explicit); len(changes) > 0 || !bytes.Equal(plain.YAML(), explicit.YAML()) {
		t.Errorf("Diff() = %v; want no change and the same canonical form", changes)
	}
}

func FuzzCanonicalForm(f *testing.F) {
	f.Add(Example)
	f.Fuzz(func(t *testing.T, text []byte) {
		site, err := Parse("site.yaml", text)
		if err != nil {
			return
		}
		// Parsing the canonical form may fail on a size limit, but it must never yield a different site.
		if again, err := Parse("canonical", site.YAML()); err == nil && len(Diff(site, again)) > 0 {
			t.Errorf("Parse(YAML()) differs: %v", Diff(site, again))
		}
	})
}

func TestDiffNamesFieldsAndHidesPasswords(t *testing.T) {
	var lines []string
	for _, c := range Diff(edited(t), edited(t, append(unusual, "budget_ms: 300", "budget_ms: 200")...)) {
		lines = append(lines, c.String())
	}
	for _, want := range []string{
		"~ guests[main1].budget_ms: 300 -> 200",
		"+ guests[main1].autostart: no",
		"+ guests[main1].streams[0].goose: a$b",
		"~ hosts[host-a].console.role: OPERATOR -> VIEWER",
		"+ users[ann].password: (hidden)",
	} {
		if !slices.Contains(lines, want) {
			t.Errorf("Diff() lacks %q:\n%s", want, strings.Join(lines, "\n"))
		}
	}
}

func TestARedactedSiteParsesAndHasNoHash(t *testing.T) {
	site := edited(t, unusual...)
	text := site.Redact().YAML()
	if mustParse(t, text); bytes.Contains(text, []byte(testHash)) || site.Users[0].Password != testHash {
		t.Errorf("Redact() must hide the hash in a copy only:\n%s", text)
	}
}
