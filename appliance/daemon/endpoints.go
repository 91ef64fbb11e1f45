package daemon

import (
	"fmt"
	"log/slog"
	"path/filepath"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/control"
	"bumpless/appliance/diskimage"
)

// registrar is a part of the daemon that handles requests.
type registrar interface{ Register(*api.Mux) }

// mux returns a Mux with the handlers of all parts. It fails if a declared request has no handler.
func (n *Node) mux() (*api.Mux, error) {
	images := &diskimage.Service{Store: &diskimage.Store{Dir: filepath.Join(n.site.StateDir, "images")}, Self: n.self.Name, Config: n.config.Live, Peer: n.cluster.Peer}
	return newMux(n.log.With("part", "api"), n.orders, n.orders.Runner, n.cluster, n.copies, n.moves, n.recorder, n.fences,
		n.partner, n.snapshots, images, control.Machine{Socket: api.MachineSocket})
}

func newMux(log *slog.Logger, parts ...registrar) (*api.Mux, error) {
	mux := api.NewMux(log)
	for _, part := range parts {
		part.Register(mux)
	}
	if missing := mux.Unhandled(); len(missing) > 0 {
		return nil, fmt.Errorf("the daemon has no handler for %v", missing)
	}
	return mux, nil
}
