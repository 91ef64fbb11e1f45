package system

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/cli/console"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/identity/accounts"
)

// daemonPatience is how long the console waits for the daemon to decide on a login or a command.
const daemonPatience = 15 * time.Second

// consoleGate decides on the logins at the console, and on the commands that the console carries out itself. It asks
// the daemon. The console must also work when the daemon is down, so it then applies the same rules in this process,
// and records the decision in the console's audit trail.
type consoleGate struct {
	socket   string
	fallback *api.Mux
}

func newConsoleGate(site config.Site, t *trail.Trail, log *slog.Logger) consoleGate {
	cfg, mux := config.NewLive(site), api.NewMux(log)
	mux.SetConfig(cfg)
	mux.SetTrail(t)
	accounts.New(cfg, log, func(account string, wrong int) {
		log.Warn("an account was locked while the daemon was down", "account", account, "wrong_passwords", wrong)
	}).Register(mux)
	return consoleGate{config.SocketPath(site), mux}
}

// decide sends a request to the daemon, or to the fallback if the daemon neither accepts nor refuses it.
func decide[In, Out any](
	ctx context.Context, g consoleGate, by api.Caller, e api.Endpoint[In, Out], in In,
) (Out, error) {
	limited, cancel := context.WithTimeout(ctx, daemonPatience)
	defer cancel()
	out, err := e.Call(limited, rpc.NewLocalClientAs(g.socket, by), in)
	if refusal := (*api.Refusal)(nil); err == nil || errors.As(err, &refusal) || ctx.Err() != nil {
		return out, err
	}
	return e.Call(ctx, g.fallback.As(by).From(api.OriginConsole), in)
}

func (g consoleGate) logIn(ctx context.Context, c api.Credentials) (api.Caller, error) {
	return decide(ctx, g, api.Anonymous, api.LogIn, c)
}

// guard returns the commands, each of which runs only if the user may cause its effect.
func (g consoleGate) guard(by api.Caller, commands []console.Command) (guarded []console.Command) {
	for _, c := range commands {
		request := api.ConsoleCommand{Command: strings.Fields(c.Use)[0]}
		if request.Effect() != api.EffectRead {
			c = c.Around(func(args []string, run func() error) error {
				request := request
				request.Downgrade = request.Command == "install" && slices.Contains(args, downgradeWord)
				if _, err := decide(context.Background(), g, by, api.RunConsoleCommand, request); err != nil {
					return err
				}
				return run()
			})
		}
		guarded = append(guarded, c)
	}
	return guarded
}
