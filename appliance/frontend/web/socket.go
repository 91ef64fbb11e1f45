package web

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/coder/websocket"

	"bumpless/appliance/api"
)

// pingInterval is the time between two checks that the browser is still there, and the timeout of each check.
const pingInterval = 30 * time.Second

// addSocket registers a WebSocket for the users who may cause the effect. The context of serve ends with the login, or
// when the browser stops answering. serve must keep reading. Its error becomes the reason in the closing message.
func addSocket(path string, effect api.Effect, serve func(context.Context, *request, *websocket.Conn) error) {
	addRaw("GET "+path, func(w http.ResponseWriter, r *request) error {
		// A browser lets every site open a WebSocket, and the protection against CSRF does not cover GET.
		if r.Header.Get("Origin") != "https://"+r.Host {
			return api.Refusef("permission-denied", "only this host's own pages may open a WebSocket")
		}
		if err := r.User.Require(effect, "this page"); err != nil {
			return err
		}
		socket, err := websocket.Accept(w, r.Request, nil)
		if err != nil {
			return nil // Accept has sent the error to the client
		}
		defer socket.CloseNow()
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		go func() {
			defer cancel()
			pingUntilLost(ctx, socket)
		}()
		if err := serve(ctx, r, socket); err != nil {
			closeSocket(socket, websocket.StatusInternalError, api.ErrorText(err))
		} else {
			closeSocket(socket, websocket.StatusNormalClosure, "")
		}
		return nil
	})
}

func pingUntilLost(ctx context.Context, socket *websocket.Conn) {
	for err := error(nil); err == nil; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pingInterval):
		}
		ping, cancel := context.WithTimeout(ctx, pingInterval)
		err = socket.Ping(ping)
		cancel()
	}
}

func closeSocket(socket *websocket.Conn, code websocket.StatusCode, reason string) {
	const maxReason = 123 // RFC 6455, 5.5
	// An error means that the browser has gone.
	_ = socket.Close(code, strings.ToValidUTF8(reason[:min(len(reason), maxReason)], ""))
}
