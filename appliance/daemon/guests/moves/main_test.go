package moves

import (
	"context"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/guests/firmwarestate"
	"bumpless/appliance/daemon/guests/instances"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/link"
	"bumpless/migrate/migratorapi"
)

// idleProcessEnv is an environment variable that makes the test binary idle until its standard input is closed.
const idleProcessEnv = "BUMPLESS_MOVES_TEST_STRANGER"

func TestMain(m *testing.M) {
	if os.Getenv(idleProcessEnv) != "" {
		_, _ = os.Stdout.WriteString("here\n") // the test waits for it
		_, _ = io.Copy(io.Discard, os.Stdin)   // blocks until stdin is closed
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// startIdleProcess starts an idle process with the given arguments. ended is closed when the process exits.
func startIdleProcess(t *testing.T, args ...string) (pid int, ended <-chan struct{}) {
	c := exec.Command("/proc/self/exe", args...)
	c.Env = append(os.Environ(), idleProcessEnv+"=1")
	in, err := c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(out, make([]byte, len("here\n"))); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() { defer close(done); _ = c.Wait() }() // the exit status does not matter
	t.Cleanup(func() { in.Close(); <-done })
	return c.Process.Pid, done
}

// newTestHost returns a Host without peers or a Raft log. Call configure to add guests, and the helper runs to set its
// migration program.
func newTestHost(t *testing.T) *Host {
	dir, err := os.MkdirTemp("", "mv") // a socket path is limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	log, self, timing := slog.New(slog.DiscardHandler), "host-a", agent.DefaultTiming()
	cfg := config.NewLive(config.Site{Timing: config.Blank().Timing, RunDir: dir})
	l := loop.New(agent.New(agent.Config{Self: self, Role: replicated.Server, Timing: timing}, clock.Now()))
	h := &Host{
		Deps: Deps{
			Log:             log,
			Loop:            l,
			Self:            self,
			Config:          cfg,
			PrepareLimit:    timing.PrepareLimit,
			TLS:             func() link.Files { return link.Files{} },
			ResumeLatencies: &ResumeLatencies{},
			LastMoves:       func(func(string) bool, int, int64) []migratorapi.Result { return nil },
			Replicas:        &hurriedReplicas{},
			Instances: instances.New(instances.Deps{
				OpenDisks: func(context.Context, vm.Spec, *agent.Claim, bool) (func(), error) {
					return func() {}, nil
				},
				Log:             log,
				Loop:            l,
				Config:          cfg,
				Self:            self,
				Hypervisor:      instances.NewHypervisor(cfg, self, nil),
				MayStart:        func(context.Context) error { return nil },
				ResumeLatencyMs: func(string) int { return 0 },
				Firmware:        &firmwarestate.Keeper{},
				Peer:            rpc.NewAbsentClient,
				Submit:          func(context.Context, replicated.Command) error { return nil },
			}),
		},
	}
	go h.Run(t.Context())
	return h
}

// runs makes the host run the given shell script in place of the migrator.
func (h *Host) runs(t *testing.T, script string) {
	t.Helper()
	h.Binary = filepath.Join(t.TempDir(), "migrator")
	if err := os.WriteFile(h.Binary, []byte("#!/bin/sh\n"+script), 0o700); err != nil {
		t.Fatal(err)
	}
}

// setMove makes m the only move in the host's cluster state.
func (h *Host) setMove(m replicated.Move) {
	h.Loop.Step(agent.StateChanged{
		State: replicated.State{
			Index:  h.Loop.State().Index + 1,
			Moves:  map[string]replicated.Move{m.Guest: m},
			Guests: map[string]replicated.Guest{},
		},
	})
}

const patience = 5 * time.Second

// configure changes the configuration of h.
func (h *Host) configure(change func(*config.Site)) {
	next := *h.Config.Current()
	change(&next.Site)
	h.Config.Set(&next)
	h.Instances.FollowConfig()
}
