package control

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/alarm"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/drill/runner"
	"bumpless/appliance/daemon/fencing"
	"bumpless/appliance/daemon/instances"
	"bumpless/appliance/daemon/loop"
	"bumpless/appliance/daemon/monitor"
	"bumpless/appliance/daemon/moves"
	"bumpless/appliance/daemon/recorder"
	"bumpless/appliance/stationbus"
	"bumpless/ha/agent"
	"bumpless/ha/raftlog"
)

// Backend answers people, at this host's console and through its control API.
type Backend struct {
	Ctx    context.Context // ends with the daemon
	Log    *slog.Logger
	Loop   *loop.Loop
	Raft   *raftlog.Log
	Config *config.Live
	Self   string // this host
	Timing agent.Timing
	Cert   string // file of this host's certificate
	Binary string // this program, for recordings

	Cluster  *cluster.Member
	Copies   *instances.Host
	Moves    *moves.Host
	Power    *fencing.Fences
	Recorder *recorder.Recorder
	Observers
	// Conductor of drills, for the verbs that are about them.
	*runner.Runner

	alarmsMu sync.Mutex                // serialises refreshAlarms
	checked  atomic.Pointer[preflight] // what the hosts said last, see CheckMoves; nothing writes to it
}

// Observers know what this host sees of itself, its guests and the station bus.
type Observers struct {
	Alarms   *alarm.Registry
	Hardware *monitor.Hardware
	CPUs     *instances.CPUComparison
	Heard    *stationbus.Monitor // on the station bus
	VCPUs    *monitor.VCPUWait   // of the guests here
	Beats    *monitor.Heartbeats
}
