package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// wantsReplica reports whether the guest is expected to have a replica. A replica by default is not expected while the
// other server has no room for it. progress is the last report of the guest's host.
func wantsReplica(s replicated.State, g replicated.Guest, progress api.ReplicaProgress) bool {
	return s.Replicates(g) && !(g.ReplicaOptional && progress.NoRoom)
}

// replicaStall is how long a drain waits for replicas whose resynchronisation makes no progress.
const replicaStall = 30 * time.Second

// pendingReplica is a replica that is not in sync yet, although a server in service can hold it.
type pendingReplica struct {
	guest    string
	progress api.ReplicaProgress
}

func (p pendingReplica) String() string {
	switch {
	case p.progress.Activity != "":
		return fmt.Sprintf("%s (%v)", p.guest, p.progress)
	case p.progress.Error != "":
		return fmt.Sprintf("%s (%s)", p.guest, p.progress.Error)
	}
	return p.guest
}

// pendingReplicas returns the replicas of running guests that can be brought in sync now, sorted by guest.
func pendingReplicas(s replicated.State, reports map[string]api.AgedReport) (list []pendingReplica) {
	for _, name := range slices.Sorted(maps.Keys(s.Guests)) {
		g := s.Guests[name]
		p := reports[g.Owner].Replicas[name]
		ready := g.ReplicaReady() && s.Hosts[g.Replica.Host].Service == plan.InService
		if g.WantRunning && g.Owner != "" && wantsReplica(s, g, p) && !ready && len(s.ReplicaHosts(g)) > 0 {
			list = append(list, pendingReplica{name, p})
		}
	}
	return list
}

// awaitReplicas sends progress lines until pending returns no replica, or until the replicas have made no progress for
// replicaStall. In that case it returns a caution for the drain's result.
func awaitReplicas(
	ctx context.Context, host string, pending func() []pendingReplica, send func(api.Progress),
) (caution string, err error) {
	const lineInterval = 2 * time.Second
	var shown string
	var shownAt time.Time
	done, advancedAt := map[string]int64{}, time.Now()
	for {
		list := pending()
		if len(list) == 0 {
			return "", nil
		}
		var texts []string
		for _, p := range list {
			texts = append(texts, p.String())
			if p.progress.DoneBytes > done[p.guest] {
				advancedAt = time.Now()
			}
			if p.progress.Activity == api.ReplicaCatchingUp {
				done[p.guest] = p.progress.DoneBytes // this activity counts from 0 again
			}
			done[p.guest] = max(done[p.guest], p.progress.DoneBytes)
		}
		text := strings.Join(texts, ", ")
		if time.Since(advancedAt) > replicaStall {
			return "; these guests have no replica in sync, so they cannot fail over: " + text, nil
		}
		if text != shown && time.Since(shownAt) >= lineInterval {
			shown, shownAt = text, time.Now()
			send(api.Progress{AtMs: shownAt.UnixMilli(), From: host, Phase: "replicating",
				Text: "waiting for the replicas on the remaining servers: " + text})
		}
		if !clock.Pause(ctx, pollInterval) {
			return "", ctx.Err()
		}
	}
}
