package rpc

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"bumpless/appliance/api"
)

// startFrontendServer serves mux to a front end whose tokens are the names of viewers, or "stranger".
func startFrontendServer(t *testing.T, mux *api.Mux) (dial func(context.Context) (net.Conn, error)) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := NewFrontendServer("web", mux, slog.New(slog.DiscardHandler), func(token string, _ *api.Route) (api.Caller, error) {
		switch token {
		case "":
			return api.Caller{Name: "web@a", Role: api.FrontendRole}, nil
		case "stranger":
			return api.Anonymous, nil
		}
		return api.Caller{Name: token, Role: api.Viewer}, nil
	})
	go s.Serve(l, nil)
	t.Cleanup(func() { s.Close() })
	return func(context.Context) (net.Conn, error) { return net.Dial("tcp", l.Addr().String()) }
}

func TestNoCallerOfAFrontEndExceedsItsShare(t *testing.T) {
	mux := api.NewMux(slog.New(slog.DiscardHandler))
	api.Handle(mux, api.WatchView, func(ctx context.Context, _ api.Caller, _ api.Nothing, send func(api.View)) error {
		send(api.View{})
		<-ctx.Done()
		return nil
	})
	api.Handle(mux, api.WebLogIn, func(context.Context, api.Caller, api.WebCredentials) (api.WebToken, error) {
		return api.WebToken{}, nil
	})
	dial := startFrontendServer(t, mux)
	for _, c := range []struct {
		token string
		want  int
	}{{"", maxForProcess}, {"vic", maxForUser}, {"eva", maxForUser}} {
		opened := 0
		for ; opened <= c.want; opened++ {
			ok := make(chan bool, 2)
			go func() {
				conn := NewFrontendClient(dial, c.token, "")
				_ = api.WatchView.Call(t.Context(), conn, api.Nothing{}, func(api.View) { ok <- true }) // it always fails
				ok <- false
			}()
			if !<-ok {
				break
			}
		}
		if opened != c.want {
			t.Errorf("the token %q has opened %d watches; want %d", c.token, opened, c.want)
		}
	}
	long := api.WebCredentials{Link: strings.Repeat("x", maxBodyWithoutUser)}
	_, err := api.WebLogIn.Call(t.Context(), NewFrontendClient(dial, "stranger", ""), long)
	if refusal, ok := errors.AsType[*api.Refusal](err); !ok || refusal.Code != "malformed" {
		t.Errorf("a stranger's long request gives %v; want a refusal", err)
	}
}

func TestAFrontEndGetsOneRequestPerConnectionAndNoCache(t *testing.T) {
	mux := api.NewMux(slog.New(slog.DiscardHandler))
	var handled atomic.Int32
	api.Handle(mux, api.Identify, func(_ context.Context, by api.Caller, _ api.Nothing) (api.Caller, error) {
		handled.Add(1)
		return by, nil
	})
	dial := startFrontendServer(t, mux)
	for _, route := range []string{"unknown", api.Identify.Name, api.Identify.Name} {
		conn, err := dial(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprintf(conn, "POST /v1/%s HTTP/1.1\r\nHost: a\r\n%s: token=vic\r\n%s: 1\r\nContent-Length: 2\r\n\r\n{}",
			route, frontendHeader, requestID)
		if response, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || !response.Close {
			t.Errorf("%s: the response is %+v, %v; want the connection to close", route, response, err)
		}
	}
	if handled.Load() != 2 {
		t.Errorf("%d of 2 requests were handled; want no cached response", handled.Load())
	}
}
