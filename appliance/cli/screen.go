package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/cli/commands"
)

func (v *localCommands) screenCommand() *cobra.Command {
	listen := "127.0.0.1:5900"
	c := &cobra.Command{
		Use:               "screen GUEST",
		Short:             "forward a guest's screen to a VNC viewer on this machine, until Ctrl-C",
		Args:              commands.AtMost("GUEST"),
		ValidArgsFunction: v.Complete(commands.GuestNames),
		Long: "The viewer connects to this program, which connects to the guest's host over TLS. When " +
			"the guest\n" +
			"moves, the viewer is disconnected and must reconnect. While this command runs, every user of\n" +
			"this machine can reach the screen.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.RequireArgs(c, args, commands.AGuest); err != nil {
				return err
			}
			return v.serveScreen(c.Context(), api.GuestNameRequest{Guest: args[0]}, listen)
		},
	}
	c.Flags().StringVar(&listen, "listen", listen, "`address` to listen on for the viewer; port 0 picks a free port")
	return commands.Needs(api.OpenScreen.Route, c)
}

// serveScreen accepts VNC viewers at address and connects them to the guest's screen until ctx ends.
func (v *localCommands) serveScreen(ctx context.Context, r api.GuestNameRequest, address string) error {
	client, err := v.Open()
	if err != nil {
		return err
	}
	open := func() (io.ReadWriteCloser, error) {
		ctx, cancel := context.WithTimeout(ctx, commands.CallTimeout)
		defer cancel()
		return api.OpenScreen.Open(ctx, client, r)
	}
	first, err := open() // report a refusal to the user before a viewer connects
	if err != nil {
		return err
	}
	first.Close()
	l, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("screen: %w; pass another address with --listen", err)
	}
	defer context.AfterFunc(ctx, func() { l.Close() })()
	if err := v.Answer("address", l.Addr().String(), func() {
		v.Screen.Printf("the screen of guest %s is at %s, for a VNC viewer; Ctrl-C ends it\n", r.Guest, l.Addr())
	}); err != nil {
		return err
	}
	var viewers sync.WaitGroup
	defer viewers.Wait()
	var screenMu sync.Mutex
	for {
		viewer, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("screen: %w", err)
		}
		viewers.Go(func() {
			defer viewer.Close()
			guest, err := open()
			if err != nil {
				screenMu.Lock()
				defer screenMu.Unlock()
				v.Screen.Printf("a viewer could not be connected: %v\n", err)
				return
			}
			defer context.AfterFunc(ctx, func() { guest.Close() })()
			rpc.Join(viewer, guest)
		})
	}
}
