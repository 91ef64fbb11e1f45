package claims

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
)

// Deps are the dependencies of a Keeper.
type Deps struct {
	Log    *slog.Logger
	Loop   *loop.Loop
	Config *config.Live
	Self   string // name of this host
	Alarms *alarm.Registry
	// Hardware returns the permanent addresses of this machine's network ports.
	Hardware func() []string
	// Others returns the names of the other hosts, and Peer the API client for one of them.
	Others func() []string
	Peer   func(host string) *rpc.Client
}

// Keeper stores, removes and checks this host's claims on behalf of the agent. A claim is the right to start a guest
// without a quorum.
type Keeper struct{ Deps }

// New returns a Keeper. It panics if a dependency is missing.
func New(d Deps) *Keeper { return &Keeper{service.Require(d)} }

// Register adds to mux the handler that other hosts call to check whether they still have the right to start a guest
// without a quorum.
func (k *Keeper) Register(mux *api.Mux) {
	api.Handle(mux, api.PeerCheckClaim, api.IgnoreCaller(func(_ context.Context, c agent.Claim) (api.ClaimCheck, error) {
		return api.ClaimCheck{Objection: k.Loop.Snapshot().Objection(c)}, nil
	}))
}

// Store carries out agent.StoreClaim.
func (k *Keeper) Store(ctx context.Context, a agent.StoreClaim) {
	c := a.Claim
	done, problem := agent.ClaimStored{Guest: c.Guest}, ""
	switch err := save(k.Config.Current().StateDir, c); {
	case err == nil && c.Epoch == 0:
		k.Log.Info("removed the claim to a guest", "guest", c.Guest)
	case err == nil && c.Contested:
		k.Log.Warn("another station keeps sending from the address of a guest", "guest", c.Guest)
	case err == nil:
		k.Log.Info("stored the claim to a guest", "guest", c.Guest, "epoch", c.Epoch, "policy", c.Policy)
	case c.Epoch == 0:
		done.Err, problem = err.Error(), "cannot leave this host, because its claim cannot be removed; check the disk"
	default:
		done.Err, problem = err.Error(), "needs a quorum to start, because its claim cannot be stored; check the disk"
	}
	k.report(c.Guest, problem, done.Err)
	k.Loop.Post(ctx, done)
}

// report raises an alarm about a problem with this host's right to start the guest without a quorum. It clears the
// alarm if cause is "".
func (k *Keeper) report(guest, problem, cause string) {
	var alarms []api.Alarm
	if cause != "" {
		text := fmt.Sprintf("guest %s %s: %s", guest, problem, cause)
		alarms = append(alarms, api.NewAlarm(api.AlarmGuestClaim, api.Subject{Guest: guest}, text))
	}
	k.Alarms.Set("claim/"+guest, alarms...)
}

// Probe carries out agent.Probe.
func (k *Keeper) Probe(ctx context.Context, a agent.Probe) {
	c := a.Claim
	result, err := k.findRival(ctx, c)
	result.Guest, result.At, result.Hardware = c.Guest, clock.Now(), k.Hardware()
	switch {
	case result.Rival != "":
		k.Log.Warn("this host's claim to a guest is void", "guest", c.Guest, "reason", result.Rival)
	case err != nil:
		result.Err = err.Error()
	case !c.StoredBy(result.Hardware):
		err = errors.New("this machine lacks the network ports of the machine that stored the claim")
	case k.Loop.Snapshot().Contested(c.Guest):
		err = fmt.Errorf("another station has kept sending from its address; the guest starts when the quorum returns, "+
			"or %v after that station's last frame", result.BootTime)
	}
	// Report the result only if the agent still wants to start this guest without a quorum. Otherwise no later check
	// would clear the alarm.
	if k.Loop.Snapshot().Probes(c.Guest) {
		k.report(c.Guest, "cannot be started without a quorum", errorText(err))
	}
	k.Loop.Post(ctx, result)
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// findRival looks for evidence that this host has lost c, its right to start a guest without a quorum, for example
// because the guest runs elsewhere. It listens on the station bus and asks the other hosts. It returns at the
// first evidence, or after the guest's listenTime. It returns an error if it could not listen for that long.
func (k *Keeper) findRival(ctx context.Context, c agent.Claim) (agent.Probed, error) {
	g, err := k.Config.Current().ParseGuest("claim", []byte(c.Definition), nil)
	if err != nil {
		return agent.Probed{}, err
	}
	stations := k.Config.Current().BusAddresses(g)
	window, cancel := context.WithTimeout(ctx, listenTime(g))
	defer cancel()
	var first sync.Once
	result := agent.Probed{BootTime: g.BootTimeout()}
	var asking sync.WaitGroup
	for _, host := range k.Others() {
		asking.Go(func() {
			answer, err := api.PeerCheckClaim.Call(window, k.Peer(host), c)
			// A revocation shows that the site has given this machine up. A host that only lacks this host among its
			// members may have been off since before this host joined.
			if objection := cmp.Or(answer.Objection, api.RevokedHost(err)); objection != "" {
				first.Do(func() { result.Rival = objection; cancel() })
			}
		})
	}
	if len(stations) > 0 {
		if result.Sighted, err = bridge.Receives(window, k.Config.Host(k.Self).BusBridge, stations); result.Sighted {
			cancel()
		}
	}
	<-window.Done()
	asking.Wait()
	return result, errors.Join(err, ctx.Err())
}

// minListenTime is the minimum time to listen for another running instance of a guest. It is long enough for guests
// that send about once a second, and for a host to reach a quorum.
const minListenTime = 3 * time.Second

// listenTime returns how long a running instance of g needs to send at least two frames.
func listenTime(g config.Guest) time.Duration {
	shortest := 0
	for _, s := range g.Streams {
		if s.GOOSE != "" && !s.OfPartner && s.MaxTimeMs > 0 && (shortest == 0 || s.MaxTimeMs < shortest) {
			shortest = s.MaxTimeMs
		}
	}
	return max(minListenTime, 2*config.Ms(shortest))
}
