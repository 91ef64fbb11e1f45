package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestIEC61850RejectsAmbiguousSettings(t *testing.T) {
	for _, c := range []struct{ field, value, want string }{
		{"$.management.iec61850.drain_clients", "[10.4.0.7]", "an IP address needs 'plain: true'"},
		{"$.management.iec61850.drain_clients", "[" + strings.Repeat("a, ", 16) + "a]", "17 clients, at most 16"},
		{"$.guests[0].streams[0].goose", "NORTH_HA2LD0/LLN0$GO$gcbInterlock", "the reference of a server's own stream"},
	} {
		text, _, _ := put(t, c.field, c.value)
		if _, err := Parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: Parse() = %v; want %s", c.field, err, c.want)
		}
	}
}

func TestMMSWithoutTLSMustBeAskedFor(t *testing.T) {
	for want, c := range map[string]IEC61850{
		"[]":                     {ClientCAFile: "/ca", Plain: true},
		"[{tcp 3782}]":           {Enabled: true, ClientCAFile: "/ca"},
		"[{tcp 102}]":            {Enabled: true, Plain: true},
		"[{tcp 3782} {tcp 102}]": {Enabled: true, ClientCAFile: "/ca", Plain: true},
	} {
		if got := fmt.Sprint(c.Ports()); got != want {
			t.Errorf("%+v.Ports() = %s; want %s", c, got, want)
		}
	}
}
