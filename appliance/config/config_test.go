package config

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"bumpless/migrate/policy"
)

func TestTheExampleLoads(t *testing.T) {
	s, err := Parse("example.yaml", Example)
	if err != nil {
		t.Fatal(err)
	}
	if h, ok := s.Host("host-b"); !ok || len(h.Addresses()) != 2 || h.APIPort != 7002 {
		t.Errorf("Host(host-b) = %+v, %v; want both addresses and the default port", h, ok)
	}
	if s.Guests[0].CPU != "host" || !s.Guests[0].Starts() {
		t.Errorf("guest = %+v; want CPU host with kvm, and autostart", s.Guests[0])
	}
}

// Each case introduces one mistake into the example. The error must give its position.
func TestParseErrors(t *testing.T) {
	for _, c := range []struct{ what, old, new, want string }{
		{"unknown field", "site: north-substation", "site: n\nlocation: x", `4:1`},
		{"misspelt field",
			"evacuate: act", "evacuat: act", `unknown field "evacuat", want one of consolidate, evacuate,`},
		{"value with a unit", "lease_ms: 3000",
			"lease_ms: 3000ms", "6:13: $.timing.lease_ms: want a whole number in plain digits, without a unit"},
		{"missing number", "    mac: 52:54:00:00:01:01\n    budget_ms: 300\n",
			"    mac: 52:54:00:00:01:01\n", "$.guests[0].budget_ms: missing: want more than"},
		{"missing text", "    role: witness\n", "", "$.hosts[2].role: missing: want server or witness"},
		{"missing address", "    lan_a: 10.1.0.3\n", "", "$.hosts[2].lan_a: missing: "},
		{"threshold without a value", "automation:",
			"health: {thresholds: [{rule: fan}]}\nautomation:", "missing: want degraded, failing or both"},
		{"free space fails above degraded", "automation:",
			"health: {thresholds: [{rule: disk_free, degraded: 100, failing: 200}]}\nautomation:", "want failing to " +
				"be the worse value"},
		{"wrong type", "lease_ms: 3000", "lease_ms: soon", "6:13"},
		{"duplicate key", "qemu:\n  accel: kvm", "qemu:\n  accel: kvm\n  accel: tcg", "13:3"},
		{"out of range", "lease_ms: 3000", "lease_ms: 1", "6:13: $.timing.lease_ms"},
		{"inequality", "watchdog_timeout_ms: 4000", "watchdog_timeout_ms: 900", "900, want 1000 to"},
		{"unknown policy", "policy: bumpless", "policy: magic", "16:11: $.move.policy"},
		{"address twice", "lan_a: 10.1.0.2", "lan_a: 10.1.0.1", "used by $.hosts[0].lan_a already"},
		{"bad address", "lan_a: 10.1.0.2", "lan_a: 10.1.0.256", "is not an IP address"},
		{"broadcast address",
			"lan_a: 10.1.0.2", "lan_a: 255.255.255.255", "255.255.255.255 is not the address of one host"},
		{"mapped multicast address",
			"lan_a: 10.1.0.2", "lan_a: '::ffff:224.0.0.1'", "224.0.0.1 is not the address of one host"},
		{"network address", "lan_a: 10.1.0.2", "lan_a: 0.1.0.2", "0.1.0.2 is not the address of one host"},
		{"link-local address", "lan_a: 10.1.0.2",
			"lan_a: 'fe80::1'", "fe80::1 is a link-local address, which needs its interface: write fe80::1%eth1"},
		{"no-break space", "site: north", "site:\u00a0north",
			"3:6: a no-break space or other special blank (U+00A0): write a plain space"},
		{"no-break spaces as indentation", "  lease_ms: 3000", "\u00a0\u00a0lease_ms: 3000", "6:1: a no-break space"},
		{"typographic quotes", "site: north", "site: “north”", "3:7: a typographic quote (U+201C): write \" or '"},
		{"typographic dash", "  - name: witness", "  – name: witness", "42:3: a typographic dash (U+2013): write -"},
		{"server without watchdog",
			"watchdog: {kind: device, path: /dev/watchdog}", "watchdog: {kind: none}", "could run a guest twice"},
		{"multicast mac", "52:54:00:00:01:01", "01:0c:cd:01:00:01", "not a unicast MAC address"},
		{"budget within margin", "budget_ms: 300", "budget_ms: 30", "more than move.margin_ms"},
		{"preferred witness", "preferred_host: host-b", "preferred_host: witness", "is not a server"},
		{"version", "version: 1", "version: 2", "this release understands 1"},
		{"no version", "version: 1\n", "", "missing: write 'version: 1'"},
		{"tab", "  lease_ms: 3000", "\tlease_ms: 3000", "6:1: found a tab: indent with spaces"},
		{"not YAML", "version: 1", "version: [1", "site file"},
		{"two documents", "guests:", "---\nguests:", "want one"},
	} {
		t.Run(c.what, func(t *testing.T) {
			text := strings.Replace(string(Example), c.old, c.new, 1)
			if text == string(Example) {
				t.Fatal("the case changes nothing")
			}
			_, err := Parse("site.yaml", []byte(text))
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("Parse() = %v; want an error with %q", err, c.want)
			}
			var e *Error
			if !errors.As(err, &e) {
				t.Errorf("Parse() = %T; want *Error", err)
			}
		})
	}
}

// Follow-on errors of a mistake are not reported, because they would send the operator to the wrong field.
func TestOneMistakeGivesOneError(t *testing.T) {
	text := string(Example)
	hosts, guests := strings.Index(text, "hosts:\n"), strings.Index(text, "guests:\n")
	for _, c := range []struct{ what, text, want string }{
		{"no hosts", text[:hosts] + text[guests:], "$.hosts: 0 hosts, want 1 to 15"},
		{"unknown role", strings.Replace(text, "role: witness", "role: arbiter", 1),
			`"arbiter", want server or witness`},
		{"unknown role of a server", strings.Replace(text, "role: server", "role: sever", 1),
			`"sever", want server or witness`},
		{"no watchdog", strings.Replace(text, "    watchdog: {kind: device, path: /dev/watchdog}\n", "", 1),
			"missing: want device: a server without"},
	} {
		_, err := Parse("site.yaml", []byte(c.text))
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: Parse() = %v; want %q alone", c.what, err, c.want)
		}
	}
}

func TestEditorArtifactsAreAccepted(t *testing.T) {
	text := string(Example)
	for what, file := range map[string]string{
		"a byte order mark":     "\xef\xbb\xbf" + text,
		"CR LF":                 strings.ReplaceAll(text, "\n", "\r\n"),
		"CR":                    strings.ReplaceAll(text, "\n", "\r"),
		"a directive":           "%YAML 1.2\n---\n" + text,
		"marks around the file": "---\n" + text + "...\n",
		"an empty document":     text + "---\n# nothing more\n",
		"typographic characters in a comment": "# the\u00a0site – “north”\n" + strings.Replace(text,
			"version: 1", "version: 1 # –\u00a0x", 1),
		"a link-local address": strings.Replace(text, "lan_a: 10.1.0.2", "lan_a: 'fe80::1%lana'", 1),
		"quotes within a text": strings.Replace(text, "site: north-substation", "site: Umspannwerk “Nord” – 1", 1),
	} {
		if _, err := Parse("site.yaml", []byte(file)); err != nil {
			t.Errorf("%s: Parse() = %v; want the file read", what, err)
		}
	}
}

func TestCRLFKeepsLineNumbers(t *testing.T) {
	text := strings.Replace(string(Example), "role: witness", "role: arbiter", 1)
	_, want := Parse("site.yaml", []byte(text))
	_, err := Parse("site.yaml", []byte(strings.ReplaceAll(text, "\n", "\r\n")))
	if err == nil || err.Error() != want.Error() {
		t.Errorf("Parse() with CR LF = %v; want %v", err, want)
	}
}

func TestUTF16IsRejected(t *testing.T) {
	for what, mark := range map[string]string{"with a mark": "\xff\xfe", "without": ""} {
		text := mark
		for _, b := range Example {
			text += string([]byte{b, 0})
		}
		if _, err := Parse("site.yaml", []byte(text)); err == nil ||
			!strings.Contains(err.Error(), "UTF-16: save it as UTF-8") {
			t.Errorf("%s: Parse() = %v; want the encoding named", what, err)
		}
	}
}

func TestMissingHostFileGivesAdvice(t *testing.T) {
	_, _, err := LoadLocal("none.yaml")
	if err == nil || !strings.HasSuffix(err.Error(),
		"no such file or directory: on a new host, run `bumpless site create NAME` or `bumpless site join TOKEN`; "+
			"elsewhere, pass --site FILE") {
		t.Errorf("Load() = %v; want an error with advice", err)
	}
}

// A site has two hosts while it grows.
func TestTwoHostsAreAccepted(t *testing.T) {
	text := string(Example)
	from := strings.Index(text, "  - name: witness")
	to := strings.Index(text, "guests:\n")
	_, err := Parse("site.yaml", []byte(text[:from]+text[to:]))
	if err != nil {
		t.Errorf("Parse() = %v; want nil", err)
	}
}

func TestEveryPolicyCanBeChosen(t *testing.T) {
	if want := policy.Names(); !slices.Equal(policies, want) {
		t.Errorf("policies = %v; migrate/policy has %v", policies, want)
	}
}
