package qemu

import (
	"strings"
	"testing"

	"bumpless/appliance/vm"
)

func TestGuestStartsWithoutVhost(t *testing.T) {
	defer func(was string) { vm.VhostNet = was }(vm.VhostNet)
	r, s := &Runner{}, vm.Spec{Ports: []vm.Port{{Bridge: "lo", Vhost: true}}}
	for device, has := range map[string]bool{"/dev/null": true, "/dev/none": false} {
		vm.VhostNet = device
		missing, _ := r.Store.Missing(s)
		words := strings.Join(portArguments(0, r.withAvailableVhost(s).Ports[0]), " ")
		if (len(missing) == 0) != has || strings.Contains(words, "vhost=on") != has {
			t.Errorf("with %s the host lacks %q, and QEMU gets %s", device, missing, words)
		}
	}
}
