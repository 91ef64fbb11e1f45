package agent

import (
	"slices"
	"testing"
	"time"
)

func TestHolderDecide(t *testing.T) {
	const ms = time.Millisecond
	lease := Permit{Until: 10 * s, KillAt: 12 * s, Timeout: 4 * s, MaxTimeout: 4 * s, PetInterval: s / 2}
	auto, pinned := Observed{Guest: "scada", Epoch: 1}, Observed{Guest: "main1", Epoch: 1, RunsIsolated: true}
	alone := Holder{Timeout: 4 * s}.Renew(8*s, lease).Disconnect()
	sees := func(h Holder, at time.Duration, list ...Observed) Holder {
		return h.Scanned(Scan{At: at, Instances: list})
	}
	both := sees(alone, 11*s, auto, pinned)
	starting := alone.Scanned(Scan{At: 11 * s, Starting: true})
	restarted := Permit{KillAt: 20 * s, Timeout: 4 * s, PetInterval: s / 2}
	next := Permit{Until: 11 * s, KillAt: 13 * s, Timeout: 4 * s, MaxTimeout: 4 * s, PetInterval: s / 2}
	slow := alone
	slow.Timeout = 5 * s
	for _, tt := range []struct {
		name   string
		holder Holder
		now    time.Duration
		want   []string
	}{
		{"under the lease", alone, 10 * s, []string{"pet", "guards"}},
		{"a timeout that the lease does not cover", slow, 9 * s, nil},
		{"no scan yet", alone, 10*s + 1, nil},
		{"a scan from before the end of the lease", sees(alone, 10*s), 11 * s, nil},
		{"only a flagged instance", sees(alone, 11*s, pinned), time.Hour, []string{"pet"}},
		{"no instance", sees(alone, 11*s), 11 * s, []string{"pet", "idle"}},
		{"no instance, but a daemon", sees(alone, 11*s).Renew(11*s, lease), 11 * s, []string{"pet"}},
		{"in the grace", both, 12*s - 1, nil},
		{"after the grace", both, 12 * s, []string{"scada"}},
		{"after the kill", sees(both, 12*s, pinned), 12 * s, []string{"pet"}},
		{"a flag is cleared later", sees(sees(alone, 11*s, pinned), 20*s, auto), 20 * s, []string{"scada"}},
		{"a responsive daemon kills first", both.Renew(12*s, lease), 12499 * ms, nil},
		{"a restart does not postpone the kill", both.Renew(12*s, restarted), 12500 * ms, []string{"scada"}},
		{"a lease that arrives expired does not postpone the kill", sees(alone.Renew(11500*ms, next), 12*s, auto),
			12500 * ms, []string{"scada"}},
		{"a lease that arrives in time postpones the kill", sees(alone.Renew(10900*ms, next), 12*s, auto),
			12500 * ms, nil},
		{"a restart does not end the lease", alone.Renew(9*s, restarted), 9 * s, []string{"pet", "guards"}},
		{"a start in progress", starting.Renew(12*s, lease), 12499 * ms, nil},
		{"a start that does not end", starting.Renew(12*s, lease), 12500 * ms, []string{"daemon"}},
		{"a daemon that hangs", sees(alone, 11*s, pinned).Renew(11*s, lease), 15*s + 1, []string{"pet", "daemon"}},
	} {
		v := tt.holder.Decide(tt.now)
		var got []string
		for _, c := range v.Kill {
			got = append(got, c.Guest)
		}
		for word, is := range map[string]bool{
			"pet": v.Pet, "guards": v.Guards == lease.Until, "idle": v.Idle, "daemon": v.KillDaemon != "",
		} {
			if is {
				got = append(got, word)
			}
		}
		slices.Sort(got)
		if slices.Sort(tt.want); !slices.Equal(got, tt.want) || v.Pet == (v.Why != "") || v.Next <= 0 {
			t.Errorf("%s: Decide(%v) = %+v; want %q", tt.name, tt.now, v, tt.want)
		}
	}
}

func TestRestartsWithoutALeaseDoNotPostponeTheKill(t *testing.T) {
	if got := (Permit{KillAt: 2 * s}).Merge(s, Permit{KillAt: 3 * s}); got.KillAt != 2*s {
		t.Errorf("Merge() = %+v; want KillAt 2s", got)
	}
}
