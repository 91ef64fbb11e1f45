package bridge

import (
	"os/exec"
	"strings"
	"testing"
)

// A guest's port has its VLAN without a tag and no other one; the uplink has it with its tag.
func TestAPortIsInItsVLAN(t *testing.T) {
	newBridge(t)
	ip(t, "link set tap0 nomaster")
	err := JoinVLAN("br0", "tap0", 42)
	if err == nil || !strings.Contains(err.Error(), "vlan_filtering 1") {
		t.Errorf("JoinVLAN() on a bridge that filters no VLANs = %v; want what to do", err)
	}
	if out, err := exec.Command("ip", "link", "set", "br0", "type", "bridge", "vlan_filtering", "1").CombinedOutput(); err != nil {
		t.Logf("this kernel's bridges cannot filter VLANs (CONFIG_BRIDGE_VLAN_FILTERING): %s", out)
		return
	}
	for range 2 { // as when it is joined again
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
