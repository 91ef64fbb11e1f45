package instances

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"bumpless/appliance/vm"
)

func TestStartErrorIsKeptUntilNextAttempt(t *testing.T) {
	h := &Host{}
	h.failed.set("scada", 4, fmt.Errorf("%w: QEMU ended", vm.ErrDiskInUse))
	if got := h.StartError("scada", 4); !strings.Contains(got, "virsh list") {
		t.Errorf("StartError() of a locked disk = %q; want that it is in use", got)
	}
	if got := h.StartError("scada", 5); got != "" {
		t.Errorf("StartError() of an instance that is being started = %q; want nothing", got)
	}
	h.failed.set("scada", 5, errors.New("-device "+strings.Repeat("x", 1000)+":\n  no such bridge"))
	if got := h.StartError("scada", 5); len(got) > maxReasonBytes+4 || !strings.HasSuffix(got, ": no such bridge") {
		t.Errorf("StartError() = %q; want the end of QEMU's message, in one line", got)
	}
	h.failed.set("scada", 5, errors.New("no such disk"))
	if got := h.StartError("scada", 5); got != "no such disk" {
		t.Errorf("StartError() = %q; want the reason alone", got)
	}
	h.failed.set("scada", 5, nil)
	if got := h.StartError("scada", 5); got != "" {
		t.Errorf("StartError() of a guest that runs = %q; want nothing", got)
	}
}
