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
)

// Run holds the parameters and the state of one rolling update.
type Run struct {
	Clients map[string]api.Conn
	Site    config.Site
	Bundle  io.ReaderAt
	Version string
	// Again also installs the version on hosts that have rolled it back before.
	Again bool
	// Tell is called when a step starts.
	Tell func(Step)
	// Patience is the timeout of a single step.
	Patience time.Duration

	// forgiven holds the hosts whose earlier rollback is ignored until their new trial starts.
	forgiven map[string]bool
}

const (
	askWait = 15 * time.Second
	poll    = 2 * time.Second
	// tellAgain is the minimum interval between two reports about the same waiting step.
	tellAgain = 30 * time.Second
)

// Look queries every host and returns the current state of the site.
func (r *Run) Look(ctx context.Context) Site {
	s := Site{Target: r.Version}
	var newest api.Status
	for _, host := range r.Site.Hosts {
		h := Host{Name: host.Name, Witness: host.Role == config.Witness}
		ctx, cancel := context.WithTimeout(ctx, askWait)
		status, err := api.GetStatus.Call(ctx, r.Clients[host.Name], api.Nothing{})
		if err == nil {
			h.Versions, err = api.GetVersions.Call(ctx, r.Clients[host.Name], api.Nothing{})
		}
		cancel()
		if err != nil {
			h.Problem = err.Error()
		}
		var refusal *api.Refusal
		h.ByHand = errors.As(err, &refusal) && refusal.Code == api.NoAppliance
		r.forgive(&h)
		if status.Index >= newest.Index && status.Leader != "" {
			newest = status
		}
		s.Hosts = append(s.Hosts, h)
	}
	s.Leader, s.Guests, s.Redundancy = newest.Leader, newest.Guests, newest.Redundancy
	for i := range s.Hosts {
		for _, h := range newest.Hosts {
			if h.Name == s.Hosts[i].Name {
				s.Hosts[i].Service = h.Service
			}
		}
	}
	s.Stays = r.stays(ctx, s)
	return s
}

// stays returns the leader's explanations for the guests that are on a draining host and are not being moved.
func (r *Run) stays(ctx context.Context, s Site) string {
	var why []string
	for _, g := range s.Guests {
		i := slices.IndexFunc(s.Hosts, func(h Host) bool { return h.Name == g.Owner })
		if i < 0 || s.Hosts[i].Service != draining || g.Move != "" || s.Leader == "" {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, askWait)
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

// forgive hides the rollbacks that h did before this update started, if Again is set.
func (r *Run) forgive(h *Host) {
	if r.forgiven == nil {
		r.forgiven = map[string]bool{}
		for _, host := range r.Site.Hosts {
			r.forgiven[host.Name] = r.Again
		}
	}
	if h.Versions.Trial == r.Version {
		r.forgiven[h.Name] = false
	}
	if r.forgiven[h.Name] {
		h.Versions.Refused = nil
	}
}

// All updates every host, one at a time. If it fails or is interrupted, calling it again continues the update.
func (r *Run) All(ctx context.Context) error {
	var last Step
	since, told := time.Now(), time.Now()
	for {
		step := Next(r.Look(ctx))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if step.Action != last.Action || step.Host != last.Host {
			since, told = time.Now(), time.Now()
			r.Tell(step)
		} else if step.Reason != last.Reason && time.Since(told) > tellAgain {
			told = time.Now()
			r.Tell(step)
		}
		last = step
		switch step.Action {
		case Done:
			return nil
		case Stop:
			return errors.New(step.Reason)
		case Wait:
			if time.Since(since) > r.Patience {
				return fmt.Errorf("%s %s for %v: check the cause, then run the update again to continue", step.Host, step.Reason, r.Patience)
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

func (r *Run) do(ctx context.Context, s Step) error {
	c := r.Clients[s.Host]
	order := api.HostRequest{Host: s.Host, Reason: "update to " + r.Version}
	ctx, cancel := context.WithTimeout(ctx, r.Patience)
	defer cancel()
	switch s.Action {
	case Drain:
		if _, err := api.MarkUpdating.Call(ctx, c, api.TurnRequest{Version: r.Version}); err != nil {
			return err
		}
		_, err := api.Drain.Call(ctx, c, order)
		return err
	case Resume:
		if _, err := api.Resume.Call(ctx, c, order); err != nil {
			return err
		}
		_, err := api.MarkUpdating.Call(ctx, c, api.TurnRequest{})
		return err
	case Restart:
		_, err := api.Reboot.Call(ctx, c, api.Nothing{})
		if err == nil {
			err = r.awaitSilence(ctx, s.Host)
		}
		return err
	case Install:
		return r.install(ctx, c)
	}
	return nil
}

// awaitSilence waits until a rebooting host stops answering or reports a new boot ID. Otherwise the next step would
// reboot it again.
func (r *Run) awaitSilence(ctx context.Context, host string) error {
	before, err := api.GetVersions.Call(ctx, r.Clients[host], api.Nothing{})
	if err != nil {
		return nil // the host is already down
	}
	for {
		ask, cancel := context.WithTimeout(ctx, askWait)
		now, err := api.GetVersions.Call(ask, r.Clients[host], api.Nothing{})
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
	if _, err := api.InstallBundle.Call(ctx, c, api.InstallRequest{Retry: r.Again}); err != nil {
		return err
	}
	for {
		v, err := api.GetVersions.Call(ctx, c, api.Nothing{})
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
