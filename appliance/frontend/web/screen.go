package web

import (
	"context"
	"io"
	"slices"

	"github.com/coder/websocket"

	"bumpless/appliance/api"
)

func init() {
	addPage(page{
		Path: "/guests/{name}/screen", Template: "screen", Section: "Guests", Load: loadScreen,
		Scripts: []string{"screen.js"},
	})
	addPage(page{
		Path: "/guests/{name}/console", Template: "console", Section: "Guests", Load: loadConsole,
		Scripts: []string{"console.js"}, Styles: []string{"vendor/xterm/xterm.css"}, InlineStyles: true,
	})
	addSocket("/guests/{name}/screen/socket", api.OpenScreen.Effect, serveScreen)
	addSocket("/guests/{name}/console/socket", api.WatchConsole.Effect, serveConsole)
}

func loadConsole(r *request) (any, error) {
	if err := api.WatchConsole.Allow(r.User); err != nil {
		return nil, err
	}
	return namedGuest(r)
}

// loadScreen opens the screen once, because a WebSocket has too little room for the reason of a refusal.
func loadScreen(r *request) (any, error) {
	g, err := namedGuest(r)
	if err != nil {
		return nil, err
	}
	screen, err := api.OpenScreen.Open(r.Context(), r.Conn, api.GuestNameRequest{Guest: g.Name})
	if err != nil {
		return nil, err
	}
	return g, screen.Close()
}

// serveScreen carries the VNC protocol between the browser and the guest's hypervisor.
func serveScreen(ctx context.Context, r *request, socket *websocket.Conn) error {
	screen, err := api.OpenScreen.Open(ctx, r.Conn, api.GuestNameRequest{Guest: r.PathValue("name")})
	if err != nil {
		return err
	}
	defer screen.Close()
	defer context.AfterFunc(ctx, func() { screen.Close() })()
	browser := websocket.NetConn(ctx, socket, websocket.MessageBinary)
	go func() {
		_, _ = io.Copy(screen, browser) // either side may end the connection at any time
		screen.Close()
	}()
	_, _ = io.Copy(browser, screen) // as above
	return nil
}

// maxTyped is the most input in one request, in bytes.
const maxTyped = 1024

// serveConsole carries a guest's serial line in binary messages. A text message names the host that runs the guest.
func serveConsole(ctx context.Context, r *request, socket *websocket.Conn) error {
	guest := r.PathValue("name")
	// Cancelling a read would close the socket without a reason, so only the requests use this context.
	requests, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go func() { stop(forwardTyped(ctx, r.Conn, socket, guest)) }()
	err := api.WatchConsole.Call(requests, r.Conn, api.ConsoleRequest{Guest: guest}, func(l api.ConsoleLine) {
		if l.Host != "" {
			_ = socket.Write(ctx, websocket.MessageText, []byte(l.Host)) // forwardTyped notices a lost socket
		}
		if len(l.Text) > 0 {
			_ = socket.Write(ctx, websocket.MessageBinary, l.Text) // as above
		}
	})
	if requests.Err() != nil {
		return context.Cause(requests)
	}
	return err
}

func forwardTyped(ctx context.Context, conn api.Conn, socket *websocket.Conn, guest string) error {
	for {
		_, typed, err := socket.Read(ctx) // at most 32 KiB, by the library's default
		if err != nil {
			return err
		}
		for part := range slices.Chunk(typed, maxTyped) {
			if _, err := api.WriteConsole.Call(ctx, conn, api.TypeRequest{Guest: guest, Text: part}); err != nil {
				return err
			}
		}
	}
}
