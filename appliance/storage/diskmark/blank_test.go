package diskmark

import (
	"context"
	"testing"

	"bumpless/appliance/vm"
)

func TestBlockDeviceReceivesACopyOnlyIfAllOfItIsZero(t *testing.T) {
	isBlockDevice = func(string) (bool, error) { return true, nil }
	defer func() { isBlockDevice = vm.IsDevice }()
	i := absent(t, "raw")
	w := want(i, "host-b", 5)
	refused := func(ctx context.Context, what string) {
		t.Helper()
		if _, _, err := i.Receive(ctx, w, ""); err == nil {
			t.Fatalf("Receive() %s = nil; want an error", what)
		}
		wantState(t, i, Unmarked)
	}
	sh(t, i, `truncate -s 8M "$I"; printf x >> "$I"`)
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	refused(cancelled, "without time to read the device")
	refused(t.Context(), "with data in the last byte")
	if i.InTheWay(w) == nil {
		t.Error("InTheWay() = nil after data was found")
	}
	sh(t, i, `truncate -s 4M "$I"; printf x >> "$I"; truncate -s 9M "$I"`)
	refused(t.Context(), "with data in a part that was zero before")

	sh(t, i, `truncate -s 0 "$I"; truncate -s 9M "$I"`)
	release, created, err := i.Receive(t.Context(), w, "")
	if err != nil || !created {
		t.Fatalf("Receive() of an erased device = %v, %v; want a new image", created, err)
	}
	release()
}
