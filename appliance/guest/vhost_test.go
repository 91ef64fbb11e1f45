package guest

import (
	"strings"
	"testing"
)

func TestAHostWithoutVhostSaysSoAndStartsTheGuestAllTheSame(t *testing.T) {
	defer func(was string) { vhostNet = was }(vhostNet)
	r, s := &Runner{}, Spec{Ports: []Port{{Bridge: "lo", Vhost: true}}}
	for device, has := range map[string]bool{"/dev/null": true, "/dev/none": false} {
		vhostNet = device
		missing, _ := r.Missing(s)
		words := strings.Join(portArguments(0, r.withVhostOfHost(s).Ports[0]), " ")
		if (len(missing) == 0) != has || strings.Contains(words, "vhost=on") != has {
			t.Errorf("with %s the host lacks %q, and QEMU gets %s", device, missing, words)
		}
	}
}
