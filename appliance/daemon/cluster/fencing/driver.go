package fencing

import (
	"net"
	"os"

	"bumpless/appliance/config"
	"bumpless/appliance/host/child"
	"bumpless/watchdog/fence"
)

// The child processes in which the drivers of fence devices run. Only the driver of kind exec may start a program.
var (
	BMCDriver     = child.Program{Name: "bmc", Run: serve}
	ProgramDriver = child.Program{Name: "fence-program", Run: serve, StartsProcesses: true}
)

func serve(daemon net.Conn, _ []*os.File) error { return fence.Serve(daemon) }

// Open returns the host's fence device. Its driver runs in an unprivileged child process, which is started on demand.
func Open(site config.Site, h config.Host) (*fence.Remote, error) {
	f := h.Fence
	if err := site.CheckReadable(f.PasswordFile); err != nil {
		return nil, err
	}
	return fence.OpenRemote(fence.Config{
		Host:         h.Name,
		Kind:         f.Kind,
		Address:      f.Address,
		User:         f.User,
		PasswordFile: f.PasswordFile,
		CAFile:       f.CAFile,
		Insecure:     f.Insecure,
		Program:      f.Program,
	}, func() (net.Conn, error) {
		o := child.Options{Name: BMCDriver.Name, Instance: h.Name}
		if f.Kind == config.FenceExec {
			o.Name, o.Root = ProgramDriver.Name, child.ReservedForRoot(f.Program)
		}
		return child.Start(o)
	})
}
