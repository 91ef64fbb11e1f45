package web

import (
	"context"
	"errors"
	"fmt"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/flows/update"
	"bumpless/ha/plan"
	"bumpless/image/bundle"
)

// A login is valid on one host, and no host may install software on another. So this page updates only its own host,
// when the rolling update has reached it, and then sends the user to the page of the next host.

func init() {
	addPage(page{
		Path: "/updates", Template: "updates", Section: "Updates", Load: loadUpdates, Scripts: []string{"upload.js"},
	})
	addUpload("/updates/socket", api.InstallBundle.Effect, updateHost)
}

// newUpdate returns an update that reads the state of all hosts, and can change only this host.
func newUpdate(r *request, site config.Site) *update.Run {
	run := &update.Run{
		Site: site, Clients: map[string]api.Conn{}, Only: r.View.Host, StepTimeout: update.DefaultStepTimeout,
	}
	for _, h := range site.Hosts {
		run.Clients[h.Name] = r.Conn
	}
	return run
}

type updatesPage struct {
	Hosts []update.Host
	// Own is the host that serves the page.
	Own update.Host
}

func loadUpdates(r *request) (any, error) {
	var site config.Site // the survey needs only the names and the roles
	for _, h := range r.View.Hosts {
		if h.Service != plan.Removed {
			site.Hosts = append(site.Hosts, config.Host{Name: h.Name, Role: string(h.Role)})
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), api.CallTimeout)
	defer cancel()
	p := updatesPage{Hosts: newUpdate(r, site).Survey(ctx).Hosts}
	for _, h := range p.Hosts {
		if h.Name == r.View.Host {
			p.Own = h
		}
	}
	return p, nil
}

func updateHost(ctx context.Context, r *request, u *upload) (end uploadEnd, err error) {
	if err := r.User.Require(api.Drain.Effect, "the drain before an update"); err != nil {
		return end, err
	}
	if len(u.Files) != 1 {
		return end, errors.New("choose one update bundle")
	}
	manifest, err := bundle.Peek(u.Files[0]) // the host verifies the signature with the keys that it trusts
	if err != nil {
		return end, err
	}
	site, err := currentSite(ctx, r.Conn)
	if err != nil {
		return end, err
	}
	run := newUpdate(r, site)
	run.Version, run.Bundle = manifest.Version, reportedFile{u.Files[0], u}
	run.Force, run.Retry, run.Downgrade = u.Fields.Has("force"), u.Fields.Has("retry"), u.Fields.Has("downgrade")
	if u.Fields.Has("dry-run") {
		return previewUpdate(ctx, r, run, u)
	}
	run.OnStep = func(s update.Step) {
		if u.print(s.String()); s.Action == update.Restart {
			u.print(s.Host + " restarts now, and this page loses its connection. Wait a few minutes, log in again, " +
				"and run the update with the same bundle to continue.")
		}
	}
	err = run.All(ctx)
	if next, ok := errors.AsType[*update.Elsewhere](err); ok {
		return continueOn(r, next.Step.Host), nil
	}
	return uploadEnd{Text: "Every host runs version " + run.Version + ".", Link: "/updates", LinkText: "Reload"}, err
}

// previewUpdate reports the next step, and what a drain of this host would do.
func previewUpdate(ctx context.Context, r *request, run *update.Run, u *upload) (end uploadEnd, err error) {
	state := run.Survey(ctx)
	if err := run.CheckPartners(ctx, state); err != nil {
		return end, err
	}
	step := update.Next(state)
	switch {
	case step.Action == update.Stop:
		return end, errors.New(step.Reason)
	case run.IsElsewhere(step):
		return continueOn(r, step.Host), nil
	case step.Action == update.Drain:
		a, err := run.TryDrain(ctx, step.Host)
		if err != nil {
			return end, err
		}
		for _, line := range a.Plan {
			u.print(line)
		}
	}
	return uploadEnd{Text: fmt.Sprintf("Version %s. Nothing was changed. Next step: %s.", run.Version, step)}, nil
}

// continueOn sends the user to the page of the host whose turn it is.
func continueOn(r *request, host string) uploadEnd {
	for _, p := range r.Settings.OtherPages {
		if p.Host == host {
			return uploadEnd{
				Text: host + " is next. Log in there, and run the update with the same bundle.",
				Link: p.URL + "/updates", LinkText: "Continue on " + host,
			}
		}
	}
	return uploadEnd{
		Failed: true, Text: host + " is next, but it has no web page. Continue with the command bumpless site update.",
	}
}

// reportedFile shows how far a file has been read.
type reportedFile struct {
	file   uploadedFile
	upload *upload
}

func (f reportedFile) ReadAt(b []byte, offset int64) (int, error) {
	n, err := f.file.ReadAt(b, offset)
	f.upload.progress(api.Progress{Text: "send " + f.file.Name, Bytes: offset + int64(n), Total: f.file.Size()})
	return n, err
}
