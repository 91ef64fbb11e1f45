package firmwarestate

import (
	"context"
	"crypto/hpke"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm/firmware"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

const (
	// pollInterval is how often the modification times of the firmware files are checked.
	pollInterval = 100 * time.Millisecond
	// retryInterval is the pause after a failure.
	retryInterval = time.Second
)

// Deps are the dependencies of a Keeper.
type Deps struct {
	Log      *slog.Logger
	Self     string // name of this host
	StateDir string
	Alarms   *alarm.Registry
	// State and Summary return the cluster state and the agent's summary of this host.
	State   func() replicated.State
	Summary func() agent.Summary
	// Wait waits for a change of State or Summary.
	Wait loop.Wait
	// Alive scans the processes of this host, and returns the guests that have one.
	Alive func() ([]string, error)
	// Submit proposes a Raft command, and returns when this host has applied it. A command without a requester is
	// proposed in this host's name.
	Submit func(context.Context, replicated.Command) error
	// Saved is called when a guest has left the list of Unsaved.
	Saved func(context.Context)
}

// Keeper keeps the firmware state of the guests on one host.
type Keeper struct {
	Deps
	key        atomic.Pointer[hpke.PrivateKey] // nil until Run has loaded it, and so always on the witness
	unreadable bool                            // the last call of share has raised an alarm

	mu     sync.Mutex
	guests map[string]*guest
}

// New returns a Keeper. It panics if a dependency is missing.
func New(d Deps) *Keeper {
	k := &Keeper{Deps: service.Require(d), guests: map[string]*guest{}}
	folders, _ := os.ReadDir(filepath.Join(d.StateDir, "guests")) // it does not exist before the first start
	for _, f := range folders {
		if _, err := os.Stat(filepath.Join(d.StateDir, "guests", f.Name(), labelFile)); err == nil {
			k.guest(f.Name()).unsaved.Store(true)
		}
	}
	return k
}

// guest returns the entry of the named guest, and creates it if there is none.
func (k *Keeper) guest(name string) *guest {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.guests[name] == nil {
		k.guests[name] = &guest{k: k, name: name, folder: folder(filepath.Join(k.StateDir, "guests", name)),
			comparisons: clock.Pace{Every: time.Second / 2, Burst: 600}}
	}
	return k.guests[name]
}

func (k *Keeper) all() []*guest {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Collect(maps.Values(k.guests))
}

// Unsaved returns the value of agent.GuestsObserved.Unsaved. It does not access the disk.
func (k *Keeper) Unsaved() (names []string) {
	for _, g := range k.all() {
		if g.unsaved.Load() {
			names = append(names, g.name)
		}
	}
	return names
}

// Run publishes this server's key, and keeps the firmware state of all guests, until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	key, err := loadKey(filepath.Join(k.StateDir, "firmware.key"))
	if err != nil {
		return fmt.Errorf("load the key for the guests' firmware state: %w", err)
	}
	k.key.Store(&key)
	var jobs sync.WaitGroup
	defer jobs.Wait()
	// run starts a job unless the same job still runs. So a proposal or a file of one guest delays no other guest.
	run := func(busy *atomic.Bool, job func(context.Context) error) {
		if busy.CompareAndSwap(false, true) {
			jobs.Go(func() {
				defer busy.Store(false)
				if job(ctx) != nil {
					clock.Pause(ctx, retryInterval)
				}
			})
		}
	}
	var sharing atomic.Bool
	for {
		run(&sharing, k.share)
		for _, c := range k.Summary().Instances { // also an instance whose label is lost
			if len(k.State().Guests[c.Guest].Firmware.Content) > 0 {
				k.guest(c.Guest)
			}
		}
		pause := retryInterval
		for _, g := range k.all() {
			run(&g.busy, g.keep)
			pause = pollInterval // the guest's files change without notice
		}
		if !k.Wait(ctx, pause) {
			return nil
		}
	}
}

// share publishes this server's key, and encrypts a saved state again if its readers are not the site's servers.
func (k *Keeper) share(ctx context.Context) error {
	if v := k.Summary(); !v.Leased || !v.CaughtUp {
		return nil
	}
	s, own := k.State(), publicOf(k.privateKey())
	if s.Hosts[k.Self].FirmwareKey != own {
		return k.Submit(ctx, replicated.Command{PublishKey: &replicated.PublishKey{Key: own}})
	}
	var alarms []api.Alarm
	defer func() {
		if len(alarms) > 0 || k.unreadable {
			k.Alarms.Set("firmware-keys", alarms...)
		}
		k.unreadable = len(alarms) > 0
	}()
	readers := s.FirmwareReaders()
	for name, g := range s.Guests {
		if len(g.Firmware.Content) == 0 || slices.Equal(g.Firmware.Readers, readers) {
			continue
		}
		packed, err := open(g.Firmware.SealedFirmware, k.privateKey())
		if err != nil {
			alarms = append(alarms, api.NewAlarm(api.AlarmFirmwareUnreadable, api.Subject{Host: k.Self, Guest: name},
				fmt.Sprintf("host %s cannot read the UEFI variables and TPM state of guest %s: %v", k.Self, name, err)))
			continue
		}
		c := replicated.ShareFirmware{Guest: name, FirmwareVersion: g.Firmware.FirmwareVersion}
		if c.SealedFirmware, err = Seal(s, packed); err != nil {
			return err
		}
		if err := k.Submit(ctx, replicated.Command{ShareFirmware: &c}); err != nil {
			return err
		}
	}
	return nil
}

func (k *Keeper) privateKey() hpke.PrivateKey {
	if key := k.key.Load(); key != nil {
		return *key
	}
	return nil
}

// read returns the files in a saved state.
func (k *Keeper) read(f replicated.Firmware) (firmware.State, error) {
	packed, err := open(f.SealedFirmware, k.privateKey())
	if err != nil || packed == nil {
		return firmware.State{}, err
	}
	return firmware.Unpack(packed, firmware.AllFiles)
}

// Export returns the guest's saved firmware state as an archive made by firmware.State.Pack, or nil if the guest has
// none. The archive is not encrypted. Export works on every server, also while the guest runs.
func (k *Keeper) Export(name string) ([]byte, error) {
	g, known := k.State().Guests[name]
	if !known {
		return nil, replicated.UnknownGuest(name)
	}
	packed, err := open(g.Firmware.SealedFirmware, k.privateKey())
	if err != nil {
		return nil, fmt.Errorf("read the UEFI variables and TPM state of guest %s on host %s: %w", name, k.Self, err)
	}
	return packed, nil
}
