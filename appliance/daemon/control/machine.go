package control

import (
	"context"
	"errors"
	"os"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
)

// Machine forwards API requests about the appliance itself to the separate process that manages the machine. That
// process listens at Socket.
type Machine struct{ Socket string }

// Register adds the handlers of the appliance to mux.
func (m Machine) Register(mux *api.Mux) {
	forward(mux, api.GetVersions, m.Socket)
	forward(mux, api.MarkUpdating, m.Socket)
	forward(mux, api.UploadBundle, m.Socket)
	forward(mux, api.InstallBundle, m.Socket)
	forward(mux, api.Reboot, m.Socket)
}

func forward[In, Out any](mux *api.Mux, e api.Endpoint[In, Out], socket string) {
	machine := rpc.NewLocalClient(socket)
	api.Handle(mux, e, func(ctx context.Context, _ api.Caller, in In) (out Out, err error) {
		if _, err := os.Stat(socket); errors.Is(err, os.ErrNotExist) {
			return out, &api.Refusal{
				Code: "not-appliance",
				Text: "this host is not an appliance: it was installed by hand, so update its program in the same way",
			}
		}
		return e.Call(ctx, machine, in)
	})
}
