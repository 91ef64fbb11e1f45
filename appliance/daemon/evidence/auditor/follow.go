package auditor

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/siteconfig"
	"bumpless/appliance/evidence/trail"
	"bumpless/ha/replicated"
)

// follow enters the revisions of the configuration and this host's events that are new in state. Every host enters each
// revision, so a change stays known if the host that made it is lost or hides it.
func (a *Auditor) follow(state replicated.State) {
	var p progress
	a.update(func(current *progress) { p = *current })
	if state.Site.ID == "" || slices.Contains(p.Replaced, state.Site.ID) {
		return // the host is replaying its log
	}
	if state.Site.ID != p.LogID && state.Index < p.Index {
		p.Index, p.Revision = 0, 0
	}
	for _, c := range state.Config.History {
		if c.Revision > p.Revision {
			a.enterRevision(state, c, p.Revision)
			p.Revision = c.Revision
		}
	}
	for _, e := range state.Events {
		if e.Index > p.Index && e.By.Role == replicated.RoleHost && e.By.Name == a.Self {
			a.enter(trail.Entry{
				Category: trail.System, Action: "event/" + string(e.Kind), Result: trail.Done,
				Details: map[string]string{"guest": e.Guest, "host": e.Host, "text": e.Text, "occurred": late(e.By)},
			})
		}
	}
	a.update(func(current *progress) {
		current.LogID, current.Replaced = state.Site.ID, state.Site.Replaced
		current.Revision, current.Index = p.Revision, max(p.Index, state.Index)
	})
}

// late returns the time of a Raft command that is entered more than a minute afterwards, and otherwise "". A host that
// was absent, or a replacement machine, learns of old commands, and their entries must not pass for new ones.
func late(by replicated.Requester) string {
	if at := time.UnixMilli(by.AtMs); by.AtMs != 0 && time.Since(at) > time.Minute {
		return at.UTC().Format(time.RFC3339)
	}
	return ""
}

// enterRevision enters a change of the configuration. last is the revision that was entered before.
func (a *Auditor) enterRevision(state replicated.State, c replicated.ConfigChange, last uint64) {
	e := trail.Entry{
		Category: trail.Configuration, Action: "config/revision", Result: trail.Done,
		User: c.By.Name, Role: c.By.Role, Via: c.By.Via,
		Details: map[string]string{
			"revision": strconv.FormatUint(c.Revision, 10), "comment": c.Comment, "occurred": late(c.By),
		},
	}
	if c.Revision > last+1 {
		e.Details["missed_revisions"] = fmt.Sprintf("%d to %d", last+1, c.Revision-1)
	}
	var old config.Site
	next, err := siteconfig.Read(state, c.Revision)
	if err == nil && c.Revision > 1 {
		old, err = siteconfig.Read(state, c.Revision-1)
	}
	if err != nil { // the text of the error can quote a password hash
		e.Error = "this release cannot compare the revisions; the change concerns " + c.Summary()
	} else {
		for _, change := range config.Diff(old, next) {
			e.Changes = append(e.Changes, trail.Change(change))
		}
	}
	a.Trail.Add(e, api.SourceOf(api.Caller{Name: c.By.Name, Role: c.By.Role}))
}

// consoleFiles identifies the content of the console's trail by its newest file.
type consoleFiles struct {
	newest string
	size   int64
}

// copyConsole enters what an appliance's console has done without the daemon. It reads the console's trail only if that
// differs from seen.
func (a *Auditor) copyConsole(seen *consoleFiles) {
	files, _ := os.ReadDir(a.ConsoleDir) // only an appliance has the directory
	if len(files) == 0 {
		return
	}
	info, err := files[len(files)-1].Info()
	if err != nil || *seen == (consoleFiles{info.Name(), info.Size()}) {
		return
	}
	var last uint64
	a.update(func(p *progress) { last = p.Console })
	lines, err := trail.ReadAfter(a.ConsoleDir, last)
	if err != nil {
		a.Log.Warn("cannot read the audit entries of the console", "error", err)
	}
	if len(lines) == 0 {
		*seen = consoleFiles{info.Name(), info.Size()}
	}
	for _, l := range lines {
		a.Trail.Import(l.Entry)
		a.update(func(p *progress) { p.Console = l.Number })
	}
}
