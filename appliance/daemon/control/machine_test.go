package control

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
)

// The daemon forwards appliance requests to the machine process and returns its refusals unchanged.
func TestDaemonForwardsCallsToMachineProcess(t *testing.T) {
	dir, err := os.MkdirTemp("", "bl") // t.TempDir is too long for a socket path
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	log := slog.New(slog.DiscardHandler)
	socket := filepath.Join(dir, "machine")
	daemon := api.NewMux(log)
	Machine{Socket: socket}.Register(daemon)
	c, ctx := daemon.As(api.Caller{Name: "eva", Role: api.Engineer}), context.Background()
	var r *api.Refusal
	if _, err := api.InstallBundle.Call(ctx, c, api.InstallRequest{}); !errors.As(err, &r) ||
		r.Code != api.NoAppliance {
		t.Errorf("InstallBundle without a machine process = %v; want it refused as no appliance", err)
	}

	var bundle []byte
	machine := api.NewMux(log)
	api.Handle(machine, api.GetVersions, func(context.Context, api.Caller, api.VersionsRequest) (api.Versions, error) {
		return api.Versions{Running: "1.2", Good: "1.2"}, nil
	})
	api.Handle(machine, api.UploadBundle, func(_ context.Context, _ api.Caller, r api.BundlePart) (api.Nothing, error) {
		bundle = append(bundle[:r.Offset], r.Data...)
		return api.Nothing{}, nil
	})
	api.Handle(machine, api.Reboot, func(context.Context, api.Caller, api.Nothing) (api.Nothing, error) {
		return api.Nothing{}, &api.Refusal{Code: "busy", Text: "a guest runs here"}
	})
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := rpc.NewServer("host-a", machine, log)
	go server.Serve(l, nil)
	defer server.Close()

	if v, err := api.GetVersions.Call(ctx, c, api.VersionsRequest{}); err != nil || v.Running != "1.2" {
		t.Errorf("Versions() = %+v, %v", v, err)
	}
	other := api.NewMux(log)
	Machine{Socket: filepath.Join(dir, "none"), Self: "b", Peer: func(string) api.Conn { return c }}.Register(other)
	for host, want := range map[string]string{"a": "1.2", "b": "", "": ""} {
		v, err := api.GetVersions.Call(ctx, other.As(api.Caller{Name: "eva", Role: api.Viewer}),
			api.VersionsRequest{Host: host})
		if v.Running != want || (err != nil) != (want == "") {
			t.Errorf("Versions(%q) on host b, which is no appliance = %+v, %v; want %q", host, v, err, want)
		}
	}
	part := make([]byte, api.MaxBundlePart)
	for i := range 2 {
		if _, err := api.UploadBundle.Call(ctx, c, api.BundlePart{
			Offset: int64(i * api.MaxBundlePart),
			Data:   part,
		}); err != nil {
			t.Fatal(err)
		}
	}
	if len(bundle) != 2*api.MaxBundlePart {
		t.Errorf("the machine has %d bytes of the bundle; want %d", len(bundle), 2*api.MaxBundlePart)
	}
	if _, err := api.Reboot.Call(ctx, c, api.Nothing{}); !errors.As(err, &r) || r.Code != "busy" {
		t.Errorf("Restart() = %v; want the machine's refusal", err)
	}
}
