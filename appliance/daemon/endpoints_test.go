package daemon

import (
	"log/slog"
	"strings"
	"testing"

	"bumpless/appliance/daemon/cluster/siteconfig"
	"bumpless/appliance/daemon/control"
	"bumpless/appliance/daemon/storage/backups"
)

func TestEveryEndpointHasHandler(t *testing.T) {
	d := &Daemon{log: slog.New(slog.DiscardHandler), backups: new(backups.Service), config: new(siteconfig.Store)}
	if _, err := d.mux(); err != nil {
		t.Error(err)
	}
}

func TestMissingHandlerPreventsStart(t *testing.T) {
	if _, err := newMux(slog.New(slog.DiscardHandler), control.Machine{}); err == nil ||
		!strings.Contains(err.Error(), "host/drain") {
		t.Errorf("newMux() = %v; want an error that names host/drain", err)
	}
}
