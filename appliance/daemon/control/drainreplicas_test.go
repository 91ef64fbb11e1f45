package control

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

func TestDrainWaitsOnlyForReplicasThatAServerCanHold(t *testing.T) {
	for _, c := range []struct {
		name    string
		third   plan.Service
		replica replicated.Replica
		noRoom  bool
		want    int
	}{
		{"no server is left", plan.Removed, replicated.Replica{Host: "b"}, false, 0},
		{"still on the drained host", plan.InService, replicated.Replica{Host: "b", InSync: true, Proved: true},
			false, 1},
		{"being copied", plan.InService, replicated.Replica{Host: "c"}, false, 1},
		{"no room", plan.InService, replicated.Replica{Host: "c"}, true, 0},
		{"in sync", plan.InService, replicated.Replica{Host: "c", InSync: true, Proved: true}, false, 0},
	} {
		s := replicated.NewState()
		for name, service := range map[string]plan.Service{
			"a": plan.InService, "b": plan.Maintenance, "c": c.third,
		} {
			s.Hosts[name] = replicated.Host{Name: name, Role: replicated.Server, Service: service}
		}
		s.Guests["scada"] = replicated.Guest{
			GuestSpec:   replicated.GuestSpec{Name: "scada", LocalDisk: true, Replicate: true, ReplicaOptional: true},
			WantRunning: true, Owner: "a", Replica: c.replica,
		}
		reports := map[string]api.AgedReport{"a": {HostReport: api.HostReport{
			Replicas: map[string]api.ReplicaProgress{"scada": {NoRoom: c.noRoom}},
		}}}
		if got := pendingReplicas(s, reports); len(got) != c.want {
			t.Errorf("%s: pendingReplicas() = %v; want %d", c.name, got, c.want)
		}
	}
}

func TestDrainWaitsForAReplicaWhileItMakesProgress(t *testing.T) {
	for _, stallsAt := range []time.Duration{time.Minute, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			const copyTakes = 5 * time.Minute
			began, lines := time.Now(), ""
			caution, err := awaitReplicas(t.Context(), "b", func() []pendingReplica {
				done := min(time.Since(began), stallsAt)
				if done >= copyTakes {
					return nil
				}
				return []pendingReplica{{"scada", api.ReplicaProgress{Activity: api.ReplicaComparing,
					DoneBytes: int64(done), TotalBytes: int64(copyTakes)}}}
			}, func(p api.Progress) { lines += p.Text + "\n" })
			took, want := time.Since(began).Round(time.Second), min(copyTakes, stallsAt+replicaStall)
			if err != nil || took != want || strings.Contains(caution, "scada") != (stallsAt < copyTakes) {
				t.Errorf("awaitReplicas() = %q, %v after %v; want it to take %v", caution, err, took, want)
			}
			if !strings.Contains(lines, "scada (comparing 10 %)") {
				t.Errorf("progress = %q; want the percentage", lines)
			}
		})
	}
}
