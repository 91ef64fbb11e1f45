package instances

import (
	"strings"
	"testing"

	"bumpless/appliance/vm/xen"
)

func TestXenConsoleErrorNamesXlCommand(t *testing.T) {
	h := &Host{Deps: Deps{Self: "host-a", Hypervisor: &xen.Runner{}}}
	const want = "`xl console bumpless.prot1.4` on host host-a"
	if _, err := h.Serial("prot1", 4); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Serial() = %v; want %q", err, want)
	}
}
