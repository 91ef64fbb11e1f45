package system

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func validConfig() machineConfig {
	return machineConfig{
		Version: 1,
		Name:    "host-a",
		LanA:    port{"52:54:00:77:01:01", "10.77.1.1/24"},
		LanB:    port{"52:54:00:77:01:02", "10.77.2.1/24"},
		Bus:     bus{port: port{MAC: "52:54:00:77:01:03"}, Bridge: "br-bus"},
	}
}

func TestTheMachineFileIsReadAsItWasWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "machine.json")
	for range 2 { // the second write replaces the first
		if err := writeConfig(path, validConfig()); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := readConfig(path); err != nil || !reflect.DeepEqual(got, validConfig()) {
		t.Errorf("readConfig() = %+v, %v; want %+v", got, err, validConfig())
	}
	if left, err := os.ReadDir(filepath.Dir(path)); err != nil || len(left) != 1 {
		t.Errorf("the folder holds %v, %v; want the file alone", left, err)
	}
}

func TestAWrongMachineFileIsRefusedWithItsField(t *testing.T) {
	for text, want := range map[string]string{
		"":                               "machine file: EOF",
		`{"version":2}`:                  "version 2, this release reads 1",
		`{"version":1,"unknown":1}`:      `unknown field "unknown"`,
		`{"version":1,"name":"No Name"}`: "name:",
		`{"version":1,"name":"a"}`:       "lan_a: no port is set",
		`{"version":1,"name":"a","lan_a":{"mac":"x"}}`:                                                   "lan_a: address x",
		`{"version":1,"name":"a","lan_a":{"mac":"52:54:00:77:01:01","address":"10.1.0.1"}}`:              "lan_a: address \"10.1.0.1\"",
		`{"version":1,"name":"a","lan_a":{"mac":"52:54:00:77:01:01"},"bus":{"mac":"1","bridge":""}}`:     "bus: address 1",
		`{"version":1,"name":"a","lan_a":{"mac":"52:54:00:77:01:01"},"bus":{"bridge":"br0 type dummy"}}`: "bus: bridge \"br0 type dummy\"",
		`{"version":1,"name":"a","lan_a":{"mac":"52:54:00:77:01:01"},"bus":{"bridge":"b\nroute flush"}}`: "bus: bridge",
		`{"version":1,"name":"a","lan_a":{"mac":"52:54:00:77:01:01"},"bus":{"mac_b":"2","bridge":""}}`:   "bus: second port: address 2",
		strings.Repeat(" ", maxConfig+1): "at most",
	} {
		if _, err := parseConfig([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("parseConfig(%.80s) = %v; want %q", text, err, want)
		}
	}
}

func FuzzParseConfig(f *testing.F) {
	f.Add([]byte(`{"version":1,"name":"a","lan_a":{"mac":"52:54:00:77:01:01","address":"10.1.0.1/24"}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, err := parseConfig(b); err == nil && (c.Name == "" || c.LanA.MAC == "") {
			t.Errorf("parseConfig(%q) takes a file without a name or LAN A", b)
		}
	})
}
