// Package frontend is the frame of the front ends, through which control centres and browsers see the site. The
// packages below it are the front ends.
//
// Each front end is an unprivileged child process of the daemon, so a crash or a flood costs no lease and delays no
// other front end. Package daemon/monitor/frontends starts the process, and gives it its settings and its sockets. The
// process follows the daemon's api.View, and sends the requests of its users to the daemon, which authorises them.
package frontend

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/host/child"
	"bumpless/appliance/host/clock"
	"bumpless/migrate/listener"
)

// Env is what a front end gets from the daemon.
type Env[Settings any] struct {
	// Settings do not change. The daemon starts a new process for new settings.
	Settings Settings
	// Listeners and PacketConns are bound to the management address. They follow the front end's list of ports.
	Listeners   []net.Listener
	PacketConns []net.PacketConn
	// Files are the other files that the daemon has opened for the front end.
	Files []*os.File
	Views *Views
	// Conn returns a connection to the daemon. token proves which user sends the requests, and origin is that user's
	// network address. With an empty token, the requests have the role api.FrontendRole.
	Conn func(token, origin string) api.Conn
	// Log writes to the daemon's log, which drops messages that come too fast.
	Log *slog.Logger
	// Report raises the alarm api.AlarmFrontendFailed with the given text, or clears it if the text is empty.
	Report func(problem string)
	// Refused enters clients into the audit trail that the front end has refused itself. Pass it to a listener.Guard
	// or a listener.Counter, which limit the rate.
	Refused func(listener.Refusals)
	// Tested reports that a test alarm has come further than api.ChannelTaken, which is reported automatically.
	Tested func(Test)
	// Alive is the sign of life of a front end that the daemon kills if it hangs.
	Alive func()
}

// Program returns the child process of a front end. run must serve until ctx ends. If it returns earlier, the daemon
// starts a new process.
func Program[Settings any](name string, run func(context.Context, Env[Settings]) error) child.Program {
	return Relay(name, func(ctx context.Context, env Env[Settings]) error {
		go env.Views.follow(ctx, env.Conn("", ""), env.Log)
		go env.Views.reportTests(ctx, env.Tested)
		return run(ctx, env)
	})
}

// Relay is like Program, for a front end that only passes requests on. Its Env.Views stays empty.
func Relay[Settings any](name string, run func(context.Context, Env[Settings]) error) child.Program {
	return child.Program{Name: name, Run: func(conn net.Conn, files []*os.File) error {
		d, setup, err := connect(conn)
		if err != nil {
			return fmt.Errorf("read the settings: %w", err)
		}
		env := Env[Settings]{
			Views:   NewViews(),
			Conn:    func(token, origin string) api.Conn { return rpc.NewFrontendClient(d.dial, token, origin) },
			Log:     slog.New(slog.NewTextHandler(d, &slog.HandlerOptions{ReplaceAttr: withoutTime})),
			Report:  d.report,
			Refused: d.refused,
			Tested:  d.tested,
			Alive:   d.alive,
		}
		if err := errors.Join(json.Unmarshal(setup.Settings, &env.Settings), env.take(setup, files)); err != nil {
			return err
		}
		return run(context.Background(), env) // the daemon kills the process
	}}
}

// take turns the first files into sockets, and keeps the others.
func (e *Env[Settings]) take(setup Setup, files []*os.File) error {
	for i, protocol := range setup.Sockets {
		var err error
		if protocol == "udp" {
			var c net.PacketConn
			c, err = net.FilePacketConn(files[i])
			e.PacketConns = append(e.PacketConns, c)
		} else {
			var l net.Listener
			l, err = net.FileListener(files[i])
			e.Listeners = append(e.Listeners, l)
		}
		if err != nil {
			return fmt.Errorf("use the %s socket: %w", protocol, err)
		}
		files[i].Close()
	}
	e.Files = files[len(setup.Sockets):]
	return nil
}

func withoutTime(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}

// follow copies the daemon's views into v until ctx ends.
func (v *Views) follow(ctx context.Context, daemon api.Conn, log *slog.Logger) {
	for {
		err := api.WatchView.Call(ctx, daemon, api.Nothing{}, func(view api.View) {
			// A view can wait in the socket's buffer while this process does not run, so its arrival proves nothing.
			v.set(view, max(0, clock.Now()-time.Duration(view.UptimeMs)*time.Millisecond))
		})
		log.Warn("the daemon has stopped sending the state of the site", "error", err)
		if !clock.Pause(ctx, time.Second) {
			return
		}
	}
}
