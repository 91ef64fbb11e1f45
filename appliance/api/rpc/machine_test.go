package rpc

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"

	"bumpless/appliance/api"
)

// fakeMachine keeps the bundle that it gets.
type fakeMachine struct{ bundle []byte }

func (f *fakeMachine) Versions(context.Context) (api.Versions, error) {
	return api.Versions{Running: "1.2", Good: "1.2"}, nil
}

func (f *fakeMachine) Turn(context.Context, api.TurnRequest) (api.Nothing, error) {
	return api.Nothing{}, nil
}

func (f *fakeMachine) WriteBundle(_ context.Context, r api.BundlePart) (api.Nothing, error) {
	f.bundle = append(f.bundle[:r.Offset], r.Data...)
	return api.Nothing{}, nil
}

func (f *fakeMachine) Install(context.Context, api.InstallRequest) (api.Nothing, error) {
	return api.Nothing{}, nil
}

func (f *fakeMachine) Restart(context.Context) (api.Nothing, error) {
	return api.Nothing{}, &api.Refusal{Code: "busy", Text: "a guest runs here"}
}

// The daemon passes calls on to the machine's process, with its refusals.
func TestTheDaemonPassesCallsOnToItsMachine(t *testing.T) {
	dir, err := os.MkdirTemp("", "bl") // a socket's path is short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	log := slog.New(slog.DiscardHandler)
	machine, daemon := filepath.Join(dir, "machine"), filepath.Join(dir, "daemon")
	f := &fakeMachine{}
	serving := func(socket string, s *Server) {
		l, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = s.Serve(l, nil) }() // until Close
		t.Cleanup(func() { s.Close() })
	}
	serving(machine, NewMachineServer("host-a", f, log))
	passing := newServer("host-a", log)
	passing.Machine(NewLocalClient(machine))
	serving(daemon, passing)

	c, ctx := NewLocalClient(daemon), context.Background()
	if v, err := c.Versions(ctx); err != nil || v.Running != "1.2" {
		t.Errorf("Versions() = %+v, %v", v, err)
	}
	part := make([]byte, api.MaxBundlePart)
	for i := range 2 {
		if _, err := c.WriteBundle(ctx, api.BundlePart{Offset: int64(i * api.MaxBundlePart), Data: part}); err != nil {
			t.Fatal(err)
		}
	}
	if len(f.bundle) != 2*api.MaxBundlePart {
		t.Errorf("the machine has %d bytes of the bundle; want %d", len(f.bundle), 2*api.MaxBundlePart)
	}
	var r *api.Refusal
	if _, err := c.Restart(ctx); !errors.As(err, &r) || r.Code != "busy" {
		t.Errorf("Restart() = %v; want the machine's refusal", err)
	}
}

func TestAHostThatWasInstalledByHandSaysSo(t *testing.T) {
	s := newSite(t)
	var r *api.Refusal
	if _, err := s.client("engineer").Install(context.Background(), api.InstallRequest{}); !errors.As(err, &r) || r.Code != api.NoAppliance {
		t.Errorf("Install() = %v; want it refused: no appliance", err)
	}
}
