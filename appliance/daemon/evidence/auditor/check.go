package auditor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/host/clock"
)

const (
	// searchTimeout is how long a host may take to search and verify its trail.
	searchTimeout = 25 * time.Second
	// headInterval is the interval at which a host notes the newest entry of each other host.
	headInterval   = time.Minute
	headTimeout    = 10 * time.Second
	verifyInterval = 24 * time.Hour
)

// Register adds the handlers of the audit trail to mux.
func (a *Auditor) Register(mux *api.Mux) {
	api.Handle(mux, api.ListAudit, api.IgnoreCaller(a.list))
	api.Handle(mux, api.PeerAudit, api.IgnoreCaller(a.search))
	api.Handle(mux, api.PeerAuditHead, api.IgnoreCaller(func(_ context.Context, h trail.Head) (api.AuditHead, error) {
		stored := a.Trail.Status().Stored
		holds, err := a.Trail.Holds(h)
		return api.AuditHead{Head: stored, Holds: holds, Machine: a.Machine()}, err
	}))
}

// list searches the trails of the selected hosts. It needs no quorum.
func (a *Auditor) list(ctx context.Context, r api.AuditRequest) ([]api.HostTrail, error) {
	hosts := slices.Sorted(slices.Values(append(a.Others(), a.Self)))
	if r.Host != "" && !slices.Contains(hosts, r.Host) {
		return nil, api.Refusef("not-found",
			"the site has no host %.80q; its hosts are %s", r.Host, strings.Join(hosts, ", "))
	} else if r.Host != "" {
		hosts = []string{r.Host}
	}
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	list := make([]api.HostTrail, len(hosts))
	var calls sync.WaitGroup
	for i, host := range hosts {
		calls.Go(func() {
			var err error
			switch {
			case host == a.Self:
				list[i], err = a.search(ctx, r)
			case a.Config.Host(a.Self).Role == config.Witness:
				err = errors.New("a witness may read only its own trail: send the request to a server")
			default:
				list[i], err = api.PeerAudit.Call(ctx, a.Peer(host), r)
			}
			if list[i].Host = host; err != nil {
				list[i] = api.HostTrail{Host: host, Error: err.Error()}
			}
			for j := range list[i].Entries {
				list[i].Entries[j].Host = host // a host cannot add to another host's trail
			}
		})
	}
	calls.Wait()
	return list, nil
}

// search searches this host's trail.
func (a *Auditor) search(ctx context.Context, r api.AuditRequest) (t api.HostTrail, err error) {
	searched, verify := a.Trail, a.verify
	if r.Category == trail.Alarm {
		searched, verify = a.AlarmTrail, a.AlarmTrail.Verify
	}
	s := searched.Status()
	t.Host, t.Bytes, t.Capacity = a.Self, s.Bytes, s.Capacity
	if r.Before == 0 {
		if t.Report, err = verify(ctx); err != nil {
			return t, err
		}
		if s.Err != nil {
			t.Problems = append(t.Problems, fmt.Sprintf("new entries cannot be written: %v", s.Err))
		}
	}
	t.Page, err = searched.Search(ctx, r.Filter, r.Before, r.Limit)
	return t, err
}

// verify verifies this host's trail, and raises an alarm for a problem that the previous verification did not find.
func (a *Auditor) verify(ctx context.Context) (trail.Report, error) {
	flushing, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	a.Trail.Flush(flushing)
	r, err := a.Trail.Verify(ctx)
	if err != nil {
		return r, err
	}
	var known []string
	a.update(func(p *progress) { known, p.Problems = p.Problems, slices.Clone(r.Problems) })
	if i := slices.IndexFunc(r.Problems, func(p string) bool { return !slices.Contains(known, p) }); i >= 0 {
		a.enter(trail.Entry{Category: trail.Audit, Action: "audit/verify", Result: trail.Failed, Error: r.Problems[i]})
		a.Alarms.Latch(api.NewAlarm(api.AlarmAuditDamaged, api.Subject{}, "the audit trail is damaged: "+r.Problems[i]))
	}
	return r, nil
}

// reportMissing enters that the trail of host has lost an entry. The next verification raises the alarm.
func (a *Auditor) reportMissing(host string, h trail.Head) {
	a.enter(trail.Entry{
		Category: trail.Audit, Action: trail.ActionMissing, Result: trail.Failed,
		Details: map[string]string{"host": host, "hash": h.Hash},
		Error:   fmt.Sprintf("the trail of %s was cut or rewritten at or before its entry %d", host, h.Number),
	})
}

// Check verifies this host's trail each day, and the end of the other hosts' trails each minute, until ctx ends. It
// starts after a minute, because the guests need the CPU time when the daemon starts.
func (a *Auditor) Check(ctx context.Context) {
	for due := time.Now(); clock.Tick(ctx, headInterval); {
		if missing := a.checkHeads(ctx); missing || time.Now().After(due) {
			_, _ = a.verify(ctx) // it fails only when ctx ends
			due = time.Now().Add(verifyInterval)
		}
	}
}

// checkHeads reports whether another host has lost the entry that was its newest at the previous check. A chain alone
// cannot show that, because root can cut its end or compute all its hashes again.
func (a *Auditor) checkHeads(ctx context.Context) (missing bool) {
	for _, host := range a.Others() {
		var known api.AuditHead
		a.update(func(p *progress) { known = p.Heads[host] })
		limited, cancel := context.WithTimeout(ctx, headTimeout)
		now, err := api.PeerAuditHead.Call(limited, a.Peer(host), known.Head)
		cancel()
		if err != nil || len(now.Hash)+len(now.Machine) > 4096 {
			continue // an unreachable host has its own alarm
		}
		if !now.Holds && now.Machine == known.Machine {
			a.reportMissing(host, known.Head)
			missing = true
		}
		a.update(func(p *progress) { p.Heads[host] = now })
	}
	return missing
}
