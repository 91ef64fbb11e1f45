package bridge

import (
	"os/exec"
	"strings"
	"testing"
)

// The guest's port must carry only its own VLAN, untagged. The uplink must carry that VLAN tagged.
func TestAPortIsInItsVLAN(t *testing.T) {
	newBridge(t)
	ip(t, "link set tap0 nomaster")
	err := JoinVLAN("br0", "tap0", 42)
	if err == nil || !strings.Contains(err.Error(), "vlan_filtering 1") {
		t.Errorf("JoinVLAN() on a bridge without VLAN filtering = %v; want an error with the remedy", err)
	}
	if out, err := exec.Command("ip", "link", "set", "br0", "type", "bridge", "vlan_filtering",
		"1").CombinedOutput(); err != nil {
		t.Logf("this kernel's bridges cannot filter VLANs (CONFIG_BRIDGE_VLAN_FILTERING): %s", out)
		return
	}
	for range 2 { // joining a second time must also work
		ip(t, "link set tap0 nomaster")
		if err := JoinVLAN("br0", "tap0", 42); err != nil {
			t.Fatal(err)
		}
	}
	out, err := exec.Command("bridge", "-compressvlans", "vlan", "show").CombinedOutput()
	if err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(string(out)), " ")
	for _, want := range []string{"tap0 42 PVID Egress Untagged", "up0 1 PVID Egress Untagged 42"} {
		if !strings.Contains(got, want) {
			t.Errorf("bridge vlan show = %s; want %q in it", got, want)
		}
	}
}
