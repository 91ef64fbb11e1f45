package qemu

import (
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/migrate/gatewayapi"
)

// withCard returns a fake QEMU whose guest must release a passed-through network card before a migration. letsGo is the
// number of status queries after which the guest does so. If it is 0, the guest never does, and a cancelled migration
// stays in the state "cancelling".
func withCard(t *testing.T, letsGo int) (*Source, *script) {
	cancelled := false
	return scripted(t, func(command string, nth int) string {
		switch command {
		case "query-status":
			return `{"status": "running"}`
		case "qom-list":
			return `[{"name": "disk0", "type": "child<virtio-blk-pci>"}, {"name": "unplugged0", "type": "child<pcie-root-port>"}]`
		case "migrate_cancel":
			cancelled = true
		case "query-migrate":
			switch {
			case cancelled:
				return `{"status": "cancelling"}`
			case letsGo == 0 || nth < letsGo:
				return `{"status": "wait-unplug"}`
			}
			return `{"status": "active"}`
		}
		return ""
	})
}

func TestMoveWaitsForCardUnplug(t *testing.T) {
	s, qemu := withCard(t, 5)
	s.unplugTimeout = time.Minute
	stream, err := s.Begin(within(t, time.Minute))
	must(t, err)
	stream.Close()
	if got, want := qemu.received(), []string{"getfd",
		"migrate"}; !slices.Equal(slices.DeleteFunc(got, func(c string) bool { return c == "qom-list" }), want) {
		t.Errorf("QEMU received %q; want %q", got, want)
	}
}

func TestUnplugTimeoutRefusesMove(t *testing.T) {
	s, qemu := withCard(t, 0)
	s.unplugTimeout = 50 * time.Millisecond
	began := time.Now()
	_, err := s.Begin(within(t, time.Minute))
	if !gatewayapi.IsRefusal(err) || !strings.Contains(err.Error(), "net_failover") ||
		strings.Contains(err.Error(), "cancel") {
		t.Errorf("Begin() = %v; want a refusal that names net_failover, and nothing else", err)
	}
	if took := time.Since(began); took > endTimeout/2 {
		t.Errorf("Begin() took %v; want it not to wait for QEMU's own timeout", took)
	}
	if received := qemu.received(); received[len(received)-1] != "migrate_cancel" || slices.Contains(received, "stop") {
		t.Errorf("QEMU received %q; want the migration cancelled, and the guest never stopped", received)
	}
	if err := s.Check(within(t, time.Minute)); err == nil || !strings.Contains(err.Error(), "try again") {
		t.Errorf("Check() of the next move = %v; want an error while QEMU ends this one", err)
	}
}
