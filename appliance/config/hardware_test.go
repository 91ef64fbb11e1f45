package config

import (
	"strings"
	"testing"
)

func TestInconsistentHardwareIsRejected(t *testing.T) {
	site, err := Parse("site.yaml", []byte(mixedSite))
	if err != nil {
		t.Fatal(err)
	}
	const guest = "name: n\nmemory_mib: 64\nvcpus: 2\nbudget_ms: 300\nmac: 52:54:00:00:00:09\nkernel: /k\ninitrd: /i\n"
	for setting, want := range map[string]string{
		"topology: {sockets: 2, cores: 2}":                 "4 vCPUs, but vcpus is 2",
		"preferred_cpus: [4, 4]":                           "want 2 different CPU numbers",
		"preferred_cpus: [4, 5]":                           "needs cpus: dedicated or realtime",
		"smbios: {system_colour: red}":                     "not an SMBIOS field",
		"smbios: {bios_release: '1.256'}":                  "want two numbers up to 255",
		"oem_strings: [" + strings.Repeat("a,", 16) + "a]": "17 strings, at most 16",
		"disable: [acpi]":                                  "want hpet, s3, s4 or vmport",
		"device_addresses: {card: '0000:01:00.0'}":         "want one of the guest's devices",
	} {
		_, err := site.ParseGuest("n", []byte(guest+setting), nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %s: ParseGuest() = %v; want %q", setting, err, want)
		}
	}
}
