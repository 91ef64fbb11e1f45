package control

import (
	"reflect"
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/ha/replicated"
)

func TestHostToAddUsesConfiguration(t *testing.T) {
	site := config.Site{Hosts: []config.Host{
		{
			Name:               "host-a",
			Role:               config.Server,
			Hypervisor:         config.XenHypervisor,
			LanA:               "10.0.0.1",
			MemoryForGuestsMiB: 64,
			APIPort:            7002,
		},
	}}
	if _, err := hostToAdd(site, "host-c"); err == nil ||
		!strings.Contains(err.Error(), "`bumpless config edit` first") {
		t.Errorf("hostToAdd(host-c) = %v; want the remedy", err)
	}
	want := &replicated.AddHost{
		HostSpec:     replicated.HostSpec{Name: "host-a", Role: replicated.Server, MemoryMiB: 64, Hypervisor: "xen"},
		LogAddresses: []string{"10.0.0.1:7001"},
		APIAddresses: []string{"10.0.0.1:7002"},
	}
	if got, err := hostToAdd(site, "host-a"); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("hostToAdd(host-a) = %+v, %v; want %+v", got, err, want)
	}
}

func TestNoNewLogBeginsBesideAnAbsentQuorum(t *testing.T) {
	for _, c := range []struct {
		absent, hosts int
		allowed       bool
	}{{0, 1, true}, {1, 2, false}, {1, 3, true}, {2, 3, false}, {2, 5, true}, {3, 5, false}} {
		if err := mayBeginLog(c.absent, c.hosts); (err == nil) != c.allowed {
			t.Errorf("mayBeginLog(%+v) = %v", c, err)
		}
	}
}
