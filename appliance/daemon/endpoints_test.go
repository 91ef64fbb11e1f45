package daemon

import (
	"log/slog"
	"strings"
	"testing"

	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/control"
	"bumpless/appliance/daemon/siteconfig"
)

func TestEveryDeclaredRequestHasAHandler(t *testing.T) {
	n := &Node{log: slog.New(slog.DiscardHandler), config: &siteconfig.Store{}, cluster: &cluster.Member{}, orders: &control.Backend{}}
	if _, err := n.mux(); err != nil {
		t.Error(err)
	}
}

func TestADaemonDoesNotStartWithoutAHandler(t *testing.T) {
	if _, err := newMux(slog.New(slog.DiscardHandler), control.Machine{}); err == nil || !strings.Contains(err.Error(), "host/drain") {
		t.Errorf("newMux() = %v; want an error that names host/drain", err)
	}
}
