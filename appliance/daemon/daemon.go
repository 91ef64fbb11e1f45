package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/cluster/claims"
	"bumpless/appliance/daemon/cluster/fencing"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/cluster/siteconfig"
	"bumpless/appliance/daemon/cluster/survey"
	"bumpless/appliance/daemon/control"
	"bumpless/appliance/daemon/evidence/acceptance"
	"bumpless/appliance/daemon/evidence/auditor"
	"bumpless/appliance/daemon/evidence/drill/runner"
	"bumpless/appliance/daemon/evidence/outbox"
	"bumpless/appliance/daemon/evidence/recorder"
	"bumpless/appliance/daemon/guests/firmwarestate"
	"bumpless/appliance/daemon/guests/guestagent"
	"bumpless/appliance/daemon/guests/instances"
	"bumpless/appliance/daemon/guests/moves"
	"bumpless/appliance/daemon/identity/authority"
	"bumpless/appliance/daemon/identity/trust"
	"bumpless/appliance/daemon/monitor"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/daemon/monitor/diagnosis"
	"bumpless/appliance/daemon/monitor/frontends"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/daemon/storage/backups"
	"bumpless/appliance/daemon/storage/disks"
	"bumpless/appliance/daemon/storage/replication"
	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/identity/accounts"
	"bumpless/appliance/stationbus"
	"bumpless/appliance/storage/diskimage"
	"bumpless/appliance/vm"
	"bumpless/ha/raftlog"
)

// Daemon holds the parts of one host's daemon.
type Daemon struct {
	config *siteconfig.Store
	// site and self are the configuration as it was when the daemon started. Use them only for settings that cannot
	// change.
	site    config.Site
	self    config.Host
	log     *slog.Logger
	alarms  *alarm.Registry
	release string
	machine machine
	trust   *trust.Store
	actions inFlight
	// trail is the auditor's trail. It is nil for a moment after the Raft port has opened.
	trail atomic.Pointer[trail.Trail]

	raft     *raftlog.Log
	loop     *loop.Loop
	cluster  *cluster.Member
	watchdog *fencing.Watchdog
	fences   *fencing.Fences
	survey   *survey.Service

	hypervisor vm.Hypervisor
	instances  *instances.Host
	claims     *claims.Keeper
	firmware   *firmwarestate.Keeper
	moves      *moves.Host
	agents     *guestagent.Service
	replicas   *replication.Keeper   // replicates the disks of this host's guests
	receiver   *replication.Receiver // holds the replicas of other hosts' guests
	images     *diskimage.Service
	disks      *disks.Service

	streams    *stationbus.Monitor
	presence   *stationbus.Presence
	heartbeats *monitor.Heartbeats
	supervisor *monitor.Supervisor
	hardware   *monitor.Hardware
	vcpus      *monitor.VCPUWait
	cpus       *instances.CPUComparison

	auditor   *auditor.Auditor
	outbox    *outbox.Outbox
	tester    *frontends.Tester
	recorder  *recorder.Recorder
	control   *control.Backend
	drills    *runner.Runner
	backups   *backups.Service
	accounts  *accounts.Accounts
	authority *authority.Service

	diagnosis  *diagnosis.Service
	acceptance acceptance.Service

	beforeStop func(context.Context) error // see Options
}

// Options configures a daemon.
type Options struct {
	// HostFile is the path of the host's local file.
	HostFile string
	Host     string
	Log      *slog.Logger
	// Release is the version of this program. It is stored in signed records.
	Release string
	// Frontends run beside the daemon and use its API in the same process.
	Frontends []Frontend
	// BeforeStop is called just before a move stops a guest. An error refuses the move. It is nil except in tests.
	BeforeStop func(context.Context) error
}

// Frontend is an interface for users or programs. The daemon runs it as a non-critical service.
type Frontend struct {
	Name string
	Run  func(ctx context.Context, cfg *config.Live, self string, mux *api.Mux, log *slog.Logger) error
}

// Run runs the daemon until ctx ends or a critical service fails. Guests keep running when it returns.
func Run(ctx context.Context, o Options) error {
	d, err := newDaemon(ctx, o)
	if err != nil {
		return fmt.Errorf("run host %s: %w", o.Host, err)
	}
	defer d.raft.Close()
	return d.serve(ctx, o)
}

// serve runs all services until ctx ends or a critical one fails.
func (d *Daemon) serve(ctx context.Context, o Options) error {
	mux, err := d.mux()
	if err != nil {
		return err
	}
	mux.SetConfig(d.config.Live)
	mux.SetTrail(d.auditor.Trail)
	if err := mux.Operations().Open(d.self.Name, filepath.Join(d.site.StateDir, "operations.json")); err != nil {
		d.log.Warn("cannot read the results of earlier operations", "error", err)
	}
	d.cluster.ServeDatagrams(mux, d.trust.Caller)
	server, err := d.listen(mux)
	if err != nil {
		return err
	}
	defer server.close()
	// After a boot, create the bridge before a service finds it missing. The service bus-port reports a failure.
	_, _ = d.busPort().Read(ctx)
	// Arm the watchdog last. From here on, the process that holds the watchdog kills this daemon unless the daemon
	// keeps sending it permits to pet.
	if err := d.armIdle(); err != nil {
		return err
	}
	running := service.Start(d.services(server, mux, o), d.reportService, d.log)
	select {
	case <-ctx.Done():
	case err = <-running.Failed():
	}
	d.moves.Abandon()
	d.handOver()
	running.Stop(min(stopTimeout, d.site.Timing.Agent().WatchdogTimeout/2))
	return err
}

const (
	// handOverTimeout bounds the transfer of the leadership. The lease is still renewed meanwhile.
	handOverTimeout = time.Second
	// stopTimeout bounds the wait for the services at shutdown. The lease is no longer renewed then, so the wait also
	// ends after half of the watchdog's timeout. Otherwise a restart of the daemon could get the guests killed.
	stopTimeout = 2 * time.Second
)

// handOver transfers the Raft leadership to another host before shutdown, so that the others need no election.
func (d *Daemon) handOver() {
	if d.raft.Leader() != d.self.Name {
		return
	}
	if !service.Within(handOverTimeout, func() {
		if err := d.raft.StepDown(); err != nil {
			d.log.Info("the other hosts will elect a leader", "error", err)
		}
	}) {
		d.log.Warn("the leadership transfer timed out; the other hosts will elect a leader", "waited", handOverTimeout)
	}
}

// reportService raises the alarm of a service that has failed, or clears it if err is nil.
func (d *Daemon) reportService(name string, err error) {
	var alarms []api.Alarm
	if err != nil {
		text := fmt.Sprintf("the daemon's service %s has failed and is being restarted: %v", name, err)
		alarms = append(alarms, api.NewAlarm(api.AlarmServiceFailed, api.Subject{Component: name}, text))
	}
	d.alarms.Set("service "+name, alarms...)
}

// reportLockedAccount raises the alarm for an account that wrong passwords have locked.
func (d *Daemon) reportLockedAccount(account string, wrong int) {
	d.alarms.Latch(api.NewAlarm(api.AlarmLoginLocked, api.Subject{Component: account}, fmt.Sprintf(
		"the account %s was locked on host %s after %d wrong passwords in a row", account, d.self.Name, wrong)))
}

// armIdle arms the watchdog at start-up if no guest runs here, so that a daemon with an unusable watchdog fails before
// it accepts guests. If guests of a previous daemon are running, armIdle does nothing.
func (d *Daemon) armIdle() error {
	alive, err := instances.Alive(d.hypervisor)
	if err != nil || len(alive) > 0 {
		return err
	}
	return d.watchdog.ArmIdle(d.loop.Snapshot().Permit())
}

// program is the path of the running program. The daemon starts its helper processes from it, so that they keep the
// daemon's version when an upgrade replaces the file.
const program = "/proc/self/exe"
