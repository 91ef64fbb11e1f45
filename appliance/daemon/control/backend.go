package control

import (
	"log/slog"
	"sync"
	"sync/atomic"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/alarm"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/fencing"
	"bumpless/appliance/daemon/instances"
	"bumpless/appliance/daemon/loop"
	"bumpless/appliance/daemon/monitor"
	"bumpless/appliance/daemon/moves"
	"bumpless/appliance/daemon/recorder"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/stationbus"
	"bumpless/ha/raftlog"
)

// Deps are the dependencies of a Backend.
type Deps struct {
	Log    *slog.Logger
	Loop   *loop.Loop
	Raft   *raftlog.Log
	Config *config.Live
	Self   string // this host
	Cert   string // file of this host's certificate
	Binary string // this program, for latency measurements

	Cluster  *cluster.Member
	Copies   *instances.Host
	Moves    *moves.Host
	Power    *fencing.Fences
	Recorder *recorder.Recorder

	Alarms   *alarm.Registry
	Hardware *monitor.Hardware
	CPUs     *instances.CPUComparison
	Heard    *stationbus.Monitor // on the station bus
	VCPUs    *monitor.VCPUWait   // of the guests here
	Beats    *monitor.Heartbeats
}

// Backend answers people, at this host's console and through its control API.
type Backend struct {
	Deps

	alarmsMu sync.Mutex                // serialises refreshAlarms
	checked  atomic.Pointer[preflight] // what the hosts said last, see CheckMoves; nothing writes to it
}

// New returns a Backend. It panics if a dependency is missing.
func New(d Deps) *Backend { return &Backend{Deps: service.Require(d)} }
