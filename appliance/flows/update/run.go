package update

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Run holds the parameters and the state of one rolling update.
type Run struct {
	Clients map[string]api.Conn
	// Only is "" if each of Clients reaches its own host. Otherwise all of them reach the host Only. That host reports
	// the state of the others, but cannot install on them, so All ends with an *Elsewhere when another host is next.
	Only    string
	Site    config.Site
	Bundle  io.ReaderAt
	Version string
	// Retry also installs the version on hosts that have rolled it back before.
	Retry bool
	// Force drains a server even if one of its guests has a redundant partner that cannot take over the protection.
	// It also does not wait for a replica that keeps failing.
	Force bool
	// Downgrade allows a version that is older than a host's good version.
	Downgrade bool
	// OnStep is called when a step starts.
	OnStep func(Step)
	// StepTimeout is the timeout of a single step.
	StepTimeout time.Duration

	// retrying holds the hosts that have rolled this version back before. That rollback is ignored until the host boots
	// the version again.
	retrying map[string]bool
}

// Elsewhere is the error of a Run whose next step must be sent to a host that the Run cannot reach.
type Elsewhere struct{ Step Step }

func (e *Elsewhere) Error() string { return "the update continues on " + e.Step.Host }

// DefaultStepTimeout is the usual Run.StepTimeout. A new version has five minutes to become healthy, and the host may
// boot it several times.
const DefaultStepTimeout = 20 * time.Minute

const (
	requestTimeout = 15 * time.Second
	poll           = 2 * time.Second
	// reportInterval is the minimum interval between two reports about the same waiting step.
	reportInterval = 30 * time.Second
)

// Survey queries every host and returns the current state of the site.
func (r *Run) Survey(ctx context.Context) Site {
	s := Site{Target: r.Version, Downgrade: r.Downgrade}
	var newest api.Status
	for _, host := range r.Site.Hosts {
		h := Host{Name: host.Name, Witness: host.Role == config.Witness}
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		status, err := api.GetStatus.Call(ctx, r.Clients[host.Name], api.Nothing{})
		if err == nil {
			h.Versions, err = api.GetVersions.Call(ctx, r.Clients[host.Name], api.VersionsRequest{Host: host.Name})
		}
		cancel()
		if err != nil {
			h.Problem = err.Error()
		}
		var refusal *api.Refusal
		h.ByHand = errors.As(err, &refusal) && refusal.Code == api.NoAppliance
		r.hideOldRollbacks(&h)
		if status.Index >= newest.Index && status.Leader != "" {
			newest = status
		}
		s.Hosts = append(s.Hosts, h)
	}
	s.Leader, s.Guests, s.Redundancy = newest.Leader, newest.Guests, newest.Redundancy
	if r.Force {
		s.Redundancy = newest.ForcedUpdateRedundancy()
	}
	for i := range s.Hosts {
		for _, h := range newest.Hosts {
			if h.Name == s.Hosts[i].Name {
				s.Hosts[i].Service, s.Hosts[i].Sleep = h.Service, h.Sleep
			}
		}
	}
	s.DrainBlockers = r.drainBlockers(ctx, s)
	return s
}

// drainBlockers returns the leader's explanations for the guests that are on a draining host and are not being moved.
func (r *Run) drainBlockers(ctx context.Context, s Site) string {
	var why []string
	for _, g := range s.Guests {
		i := slices.IndexFunc(s.Hosts, func(h Host) bool { return h.Name == g.Owner })
		if i < 0 || s.Hosts[i].Service != plan.Draining || s.Hosts[i].Sleep != "" || g.Move != "" || s.Leader == "" {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		all, err := api.Explain.Call(ctx, r.Clients[s.Leader], api.ExplainRequest{Guest: g.Name})
		cancel()
		if err != nil {
			continue // the next poll retries
		}
		for _, e := range all {
			why = append(why, e.Text)
		}
	}
	return strings.Join(why, "; ")
}

// hideOldRollbacks removes from host h's state any rollback from before this update, so that the version is installed
// again. It does so only if Retry is set.
func (r *Run) hideOldRollbacks(h *Host) {
	if r.retrying == nil {
		r.retrying = map[string]bool{}
		for _, host := range r.Site.Hosts {
			r.retrying[host.Name] = r.Retry
		}
	}
	if h.Versions.Trial == r.Version {
		r.retrying[h.Name] = false
	}
	if r.retrying[h.Name] {
		h.Versions.Refused = nil
	}
}

// CheckPartners returns the daemon's refusal if a server that still needs the update cannot be drained, because a
// guest's redundant partner could not take over the protection. It returns nil while any host is out of service, so
// that the update of that host can continue.
func (r *Run) CheckPartners(ctx context.Context, s Site) error {
	if slices.ContainsFunc(s.Hosts, func(h Host) bool { return h.inProgress(s.Target) }) {
		return nil
	}
	for _, h := range s.Hosts {
		if h.Witness || h.Versions.Good == s.Target {
			continue
		}
		if _, err := r.TryDrain(ctx, h.Name); partnerDown(err) {
			return err
		}
	}
	return nil
}

// TryDrain makes a dry run of the drain of a host.
func (r *Run) TryDrain(ctx context.Context, host string) (api.Accepted, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return api.Drain.Call(ctx, r.Clients[host], api.HostRequest{Host: host, Force: r.Force, DryRun: true})
}

func partnerDown(err error) bool {
	var refusal *api.Refusal
	return errors.As(err, &refusal) && refusal.Code == string(replicated.PartnerDown)
}

// IsElsewhere reports whether the step would change a host that r cannot reach.
func (r *Run) IsElsewhere(s Step) bool {
	return r.Only != "" && s.Host != r.Only && !slices.Contains([]Action{Wait, Done, Stop}, s.Action)
}

// All updates every host, one at a time. If it fails or is interrupted, calling it again continues the update.
func (r *Run) All(ctx context.Context) error {
	if err := r.CheckPartners(ctx, r.Survey(ctx)); err != nil {
		return err
	}
	var last Step
	var resynchronised int64
	since, reportedAt := time.Now(), time.Now()
	drained := map[string]bool{} // the hosts that this run has seen being drained
	for {
		site := r.Survey(ctx)
		for _, h := range site.Hosts {
			drained[h.Name] = drained[h.Name] ||
				h.Sleep == "" && (h.Service == plan.Draining || h.Service == plan.Maintenance)
		}
		step := Next(site)
		if r.IsElsewhere(step) {
			return &Elsewhere{step}
		}
		if step.Action == Drain && drained[step.Host] {
			return fmt.Errorf("a user has returned %s to service before it was updated; "+
				"run the update again to continue", step.Host)
		}
		if step.Action == Drain {
			step = r.checkDrain(ctx, step)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if step.Action != last.Action || step.Host != last.Host {
			since, reportedAt = time.Now(), time.Now()
			r.OnStep(step)
		} else if step.Reason != last.Reason && time.Since(reportedAt) > reportInterval {
			reportedAt = time.Now()
			r.OnStep(step)
		}
		last = step
		if done := site.resynchronised(); done != resynchronised && done > 0 {
			resynchronised, since = done, time.Now() // a large disk may take longer than a step
		}
		switch step.Action {
		case Done:
			return nil
		case Stop:
			return errors.New(step.Reason)
		case Wait:
			if limit := r.waitLimit(); time.Since(since) > limit {
				return fmt.Errorf("%s %s for %v: check the cause, then run the update again to continue", step.Host,
					step.Reason, limit)
			}
		}
		if err := r.do(ctx, step); err != nil {
			return fmt.Errorf("%s %s: %w", step.Action, step.Host, err)
		}
		select {
		case <-time.After(poll):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// waitLimit returns how long a step may wait: StepTimeout, plus the time that the moves of large guests get in
// addition.
func (r *Run) waitLimit() time.Duration {
	limit := r.StepTimeout
	for _, g := range r.Site.Guests {
		limit += time.Duration(r.Site.Move.TimeoutSFor(g.MemoryMiB)-r.Site.Move.TimeoutS) * time.Second
	}
	return limit
}

// checkDrain replaces a drain step by a Wait step if a dry run shows that a guest could not leave the host. The host
// then remains in service, which is better than a drain that cannot finish. If the dry run fails, the real drain
// reports the error.
func (r *Run) checkDrain(ctx context.Context, drain Step) Step {
	a, err := r.TryDrain(ctx, drain.Host)
	if partnerDown(err) {
		return Step{Wait, drain.Host, "cannot be emptied (" + err.Error() + ")"}
	}
	if err != nil || a.Remaining == 0 {
		return drain
	}
	return Step{Wait, drain.Host, "cannot be emptied (" + strings.Join(a.Plan, "; ") + ")"}
}

func (r *Run) do(ctx context.Context, s Step) error {
	c := r.Clients[s.Host]
	request := api.HostRequest{Host: s.Host, Reason: "update to " + r.Version}
	ctx, cancel := context.WithTimeout(ctx, r.StepTimeout)
	defer cancel()
	switch s.Action {
	case Drain:
		if _, err := api.MarkUpdating.Call(ctx, c, api.MarkUpdatingRequest{Version: r.Version}); err != nil {
			return err
		}
		request.Force = r.Force
		_, err := api.Drain.Call(ctx, c, request)
		return err
	case Resume:
		if _, err := api.Resume.Call(ctx, c, request); err != nil {
			return err
		}
		_, err := api.MarkUpdating.Call(ctx, c, api.MarkUpdatingRequest{})
		return err
	case Restart:
		_, err := api.Reboot.Call(ctx, c, api.Nothing{})
		if err == nil {
			err = r.awaitReboot(ctx, s.Host)
		}
		return err
	case Install:
		return r.install(ctx, c)
	}
	return nil
}

// awaitReboot waits until a rebooting host stops answering or reports a new boot ID. Otherwise the next step would
// reboot it again.
func (r *Run) awaitReboot(ctx context.Context, host string) error {
	before, err := api.GetVersions.Call(ctx, r.Clients[host], api.VersionsRequest{})
	if err != nil {
		return nil // the host is already down
	}
	for {
		ask, cancel := context.WithTimeout(ctx, requestTimeout)
		now, err := api.GetVersions.Call(ask, r.Clients[host], api.VersionsRequest{})
		cancel()
		if err != nil || now.Boot != before.Boot {
			return nil
		}
		select {
		case <-time.After(poll):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// install uploads the bundle and waits until the host has installed it.
func (r *Run) install(ctx context.Context, c api.Conn) error {
	part := make([]byte, api.MaxBundlePart)
	for at := int64(0); ; {
		n, err := r.Bundle.ReadAt(part, at)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if n == 0 {
			break
		}
		if _, err := api.UploadBundle.Call(ctx, c, api.BundlePart{Offset: at, Data: part[:n]}); err != nil {
			return err
		}
		at += int64(n)
	}
	if _, err := api.InstallBundle.Call(ctx, c, api.InstallRequest{Retry: r.Retry, Downgrade: r.Downgrade}); err != nil {
		return err
	}
	for {
		v, err := api.GetVersions.Call(ctx, c, api.VersionsRequest{})
		if err == nil && !v.Installing {
			if v.Problem != "" {
				return errors.New(v.Problem)
			}
			return nil
		}
		select {
		case <-time.After(poll):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
