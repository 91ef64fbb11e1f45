package bundle

import "testing"

// The security level stays 1 unless the builder of a release remembers to raise it, so it does not prevent a downgrade.
func TestDowngradeIsRefused(t *testing.T) {
	m := Manifest{Version: "1.0.0", Hardware: Hardware, Security: 1}
	if err := m.Fits(Host{Version: "1.9.0", Security: 1}); err == nil {
		t.Error("a host that runs 1.9.0 accepts 1.0.0")
	}
	if err := m.Fits(Host{Version: "1.9.0", Security: 1, Downgrade: true}); err != nil {
		t.Errorf("Fits() with Downgrade = %v; want nil", err)
	}
	if err := m.Fits(Host{Version: "1.9.0", Security: 2, Downgrade: true}); err == nil {
		t.Error("Downgrade lowers the security level")
	}
}

func TestOlder(t *testing.T) {
	ascending := []string{"0.9", "1.0.0-dev", "1.0.0-dev.next", "1.0.0-rc2", "1.0.0-rc10", "1.0.0", "1.0.1+z", "1.0.2+a-b",
		"1.2", "1.10.0", "1.99999999999999999999", "2"}
	for i, a := range ascending {
		for j, b := range ascending {
			if got := Older(a, b); got != (i < j) {
				t.Errorf("Older(%q, %q) = %v; want %v", a, b, got, i < j)
			}
		}
	}
}
