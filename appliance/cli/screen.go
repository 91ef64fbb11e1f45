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

func (v *verbs) screenCommand() *cobra.Command {
	listen := "127.0.0.1:5900"
	c := &cobra.Command{Use: "screen GUEST", Short: "a guest's screen, for a VNC viewer on this machine; Ctrl-C ends it", Args: commands.AtMost("GUEST"), ValidArgsFunction: v.Complete(commands.GuestNames),
		Long: "The viewer connects to this program, which reaches the guest's host over the site's TLS.\nWhen the guest moves the viewer is disconnected, and connects again. While it runs, every\nuser of this machine reaches the screen.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.Need(c, args, commands.AGuest); err != nil {
				return err
			}
			return v.serveScreen(c.Context(), api.GuestNameRequest{Guest: args[0]}, listen)
		}}
	c.Flags().StringVar(&listen, "listen", listen, "`address` for the viewer; port 0: a free one")
	return c
}

// serveScreen to viewers until ctx ends.
func (v *verbs) serveScreen(ctx context.Context, r api.GuestNameRequest, address string) error {
	client, err := v.Open()
	if err != nil {
		return err
	}
	open := func() (io.ReadWriteCloser, error) {
		ctx, cancel := context.WithTimeout(ctx, commands.CallWait)
		defer cancel()
		return api.OpenScreen.Open(ctx, client, r)
	}
	first, err := open() // a refusal is told now, not to the viewer
	if err != nil {
		return err
	}
	first.Close()
	l, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("screen: %w; say another address with --listen", err)
	}
	defer context.AfterFunc(ctx, func() { l.Close() })()
	if err := v.Answer("screen", "address", l.Addr().String(), func() {
		v.Screen.Printf("the screen of guest %s is at %s, for a VNC viewer; Ctrl-C ends it\n", r.Guest, l.Addr())
	}); err != nil {
		return err
	}
	var viewers sync.WaitGroup
	defer viewers.Wait()
	var telling sync.Mutex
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
				telling.Lock()
				defer telling.Unlock()
				v.Screen.Printf("a viewer was sent away: %v\n", err)
				return
			}
			defer context.AfterFunc(ctx, func() { guest.Close() })()
			rpc.Join(viewer, guest)
		})
	}
}
