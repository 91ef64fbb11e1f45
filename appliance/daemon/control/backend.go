package control

import (
	"log/slog"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/cluster/fencing"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/cluster/siteconfig"
	"bumpless/appliance/daemon/cluster/survey"
	"bumpless/appliance/daemon/evidence/recorder"
	"bumpless/appliance/daemon/guests/firmwarestate"
	"bumpless/appliance/daemon/guests/instances"
	"bumpless/appliance/daemon/guests/moves"
	"bumpless/appliance/daemon/monitor"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/daemon/storage/disks"
	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/stationbus"
	"bumpless/ha/raftlog"
)

// Deps are the dependencies of a Backend.
type Deps struct {
	Log    *slog.Logger
	Loop   *loop.Loop
	Raft   *raftlog.Log
	Config *config.Live
	// Revisions verifies and signs revisions of the configuration.
	Revisions *siteconfig.Store
	Self      string // this host
	Cert      string // file of this host's certificate
	Binary    string // this program, for latency measurements
	Release   string `dep:"optional"` // the version of this program

	Cluster   *cluster.Member
	Instances *instances.Host
	Disks     *disks.Service
	Moves     *moves.Host
	Firmware  *firmwarestate.Keeper
	Power     *fencing.Fences
	Survey    *survey.Service
	Recorder  *recorder.Recorder
	Trail     *trail.Trail

	Alarms *alarm.Registry
	// Announce receives all alarms of the site, once per alarmInterval.
	Announce      func([]api.Alarm)
	CPUs          *instances.CPUComparison
	StreamMonitor *stationbus.Monitor // observes the guests' streams on the station bus
	VCPUs         *monitor.VCPUWait   // measures how long local vCPUs wait for a CPU
	Heartbeats    *monitor.Heartbeats
	Supervisor    *monitor.Supervisor // knows whether each guest's protection function works
}

// Backend handles users' requests, from the local socket and from the network API.
type Backend struct {
	Deps

	alarmsMu         sync.Mutex    // serialises refreshAlarms, and guards setAside
	setAside         string        // the value of raftlog.Health.SetAside for which an alarm was last raised
	electionGraceEnd time.Duration // see annunciator.ElectionGrace; guarded by alarmsMu
	coldStandbys     coldSince     // only WatchAlarms uses it
	views            views
}

// New returns a Backend. It panics if a dependency is missing.
func New(d Deps) *Backend {
	return &Backend{
		Deps:  service.Require(d),
		views: views{readers: map[chan api.View]struct{}{}, joined: make(chan struct{}, 1)},
	}
}
