package control

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/monitor/alarm/annunciator"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/stationbus"
	"bumpless/ha/replicated"
)

// siteAlarms returns all alarms of the site. It sends no request, so it also works without a quorum.
func (b *Backend) siteAlarms() []annunciator.Entry { return b.alarmsWith(b.Supervisor.Evidence()) }

// alarmsWith is like siteAlarms. It sets Clearing in the alarms that the evidence contradicts.
func (b *Backend) alarmsWith(evidence stationbus.Evidence) []annunciator.Entry {
	b.refreshAlarms()
	in := b.alarmInputs()
	in.Groups, in.Able = evidence.Groups(), map[string]bool{}
	for name := range evidence.State.Guests {
		in.Able[name] = evidence.Ability(name).Able()
	}
	b.alarmsMu.Lock()
	defer b.alarmsMu.Unlock()
	in.JustElected = clock.Now() < b.electionGraceEnd
	list := annunciator.List(in)
	if slices.ContainsFunc(list, func(e annunciator.Entry) bool { return e.ID == api.AlarmNoLeader }) {
		b.electionGraceEnd = clock.Now() + annunciator.ElectionGrace
	}
	return list
}

func (b *Backend) alarmInputs() annunciator.Inputs {
	reports, others := b.Alarms.Reports(), b.Cluster.Others()
	maps.DeleteFunc(reports, func(host string, _ api.AgedReport) bool {
		return host != b.Self && !slices.Contains(others, host)
	})
	return annunciator.Inputs{
		NowMs:       time.Now().UnixMilli(),
		Self:        b.Self,
		Reports:     reports,
		Voters:      b.Raft.Votes(),
		State:       b.Loop.State(),
		PathTimeout: b.Cluster.PathTimeout(),
	}
}

// ListAlarms handles api.ListAlarms.
func (b *Backend) ListAlarms(_ context.Context, r api.AlarmsRequest) (api.AlarmList, error) {
	return alarmList(b.siteAlarms(), r.All), nil
}

func alarmList(entries []annunciator.Entry, all bool) api.AlarmList {
	list := api.AlarmList{Alarms: []api.Alarm{}}
	for _, e := range entries {
		switch {
		case !all && e.HiddenBy != "":
			list.Hidden++
		case !all && e.Shelved != nil:
			list.Shelved++
		default:
			list.Alarms = append(list.Alarms, e.Alarm)
		}
	}
	return list
}

// handleAlarms returns the handler of api.AcknowledgeAlarms, api.ShelveAlarms or api.UnshelveAlarms.
func (b *Backend) handleAlarms(
	action replicated.AlarmAction,
) func(context.Context, api.Caller, api.HandleAlarmsRequest) (api.Accepted, error) {
	return func(ctx context.Context, by api.Caller, r api.HandleAlarmsRequest) (api.Accepted, error) {
		a, err := b.Cluster.Do(ctx, cluster.Request{By: by, DryRun: r.DryRun, Fill: func(d *cluster.Draft) error {
			selected, err := selectAlarms(b.siteAlarms(), action, r)
			if err == nil && len(selected.Alarms) == 0 {
				return errNothingToAcknowledge
			}
			d.Command.HandleAlarms, d.Text = &selected, string(action)+"d:"
			for _, a := range selected.Alarms {
				d.Plan = append(d.Plan, a.Key.String())
			}
			return err
		}})
		if err == errNothingToAcknowledge {
			return api.Accepted{Text: err.Error()}, nil
		}
		return a, needsQuorum(action, err)
	}
}

var errNothingToAcknowledge = errors.New("no alarm needs to be acknowledged")

// needsQuorum adds an explanation for the user if err is a refusal because the cluster has no leader. It returns other
// errors unchanged.
func needsQuorum(action replicated.AlarmAction, err error) error {
	var refusal *api.Refusal
	if !errors.As(err, &refusal) || refusal.Code != "no-leader" {
		return err
	}
	return api.Refusef("no-leader",
		"cannot %s an alarm without a quorum; `bumpless alarm list` still lists them: %s", action, refusal.Text)
}

// selectAlarms returns the Raft command that handles those alarms in list that the request r names.
func selectAlarms(
	list []annunciator.Entry, action replicated.AlarmAction, r api.HandleAlarmsRequest,
) (replicated.HandleAlarms, error) {
	c := replicated.HandleAlarms{Action: action, ForMs: r.ForMs, Reason: r.Reason}
	switch {
	case r.All && (action != replicated.Acknowledge || r.ID != ""):
		return c, api.Refusef(replicated.Malformed, "only `alarm ack` takes --all, and without an id")
	case action == replicated.Shelve && r.ID.Type().Essential:
		return c, api.Refusef(replicated.NotAllowed,
			"the alarm %s cannot be shelved: remove its cause, or acknowledge it with `bumpless alarm ack`", r.ID)
	}
	is := func(e annunciator.Entry) bool { return e.ID == r.ID && e.Subject.String() == r.Subject }
	exact := r.Exact || r.Subject != "" && slices.ContainsFunc(list, is)
	for _, e := range list {
		s := e.Subject
		// The request may omit the cause, which ends the subject.
		names := []string{s.Host, s.Group, s.Guest, s.Component, s.String()}
		named := is(e) || !exact && e.ID == r.ID && (r.Subject == "" ||
			slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name+"/", r.Subject+"/") }))
		shown := e.HiddenBy == "" && e.Shelved == nil
		if named && (action != replicated.Unshelve || e.Shelved != nil) || r.All && shown && e.Acknowledged == nil {
			c.Alarms = append(c.Alarms, replicated.HandledAlarm{Key: e.Key(), Occurrence: e.Occurrence})
		}
	}
	c.Alarms = c.Alarms[:min(len(c.Alarms), replicated.MaxHandledAlarms)]
	if len(c.Alarms) == 0 && !r.All {
		state := "active"
		if action == replicated.Unshelve {
			state = "shelved"
		}
		return c, api.Refusef(replicated.NotFound, "no alarm %.200q is %s: see `bumpless alarm list --all`",
			replicated.AlarmKey{ID: string(r.ID), Component: r.Subject}, state)
	}
	return c, nil
}

// SaveAlarms stores this host's latched alarms in the cluster state, until ctx ends. On the leader, it also records
// which hosts have stopped answering. If a Raft proposal fails, it is tried again later.
func (b *Backend) SaveAlarms(ctx context.Context) {
	submit := func(c replicated.Command) error {
		c.Version, c.By = replicated.CommandVersion, api.Caller{Name: b.Self, Role: replicated.RoleHost}.Requester()
		if refused := replicated.Check(b.Loop.State(), c).Err(); refused != nil {
			return refused // proposing a rejected command again and again would fill the Raft log
		}
		return b.Cluster.Submit(ctx, c)
	}
	for clock.Tick(ctx, alarmInterval) {
		leader := b.Raft.Leader()
		if leader == "" {
			continue
		}
		for _, a := range b.Alarms.List() {
			latch := replicated.LatchAlarm{Key: a.Key(), AtMs: a.SinceMs, Text: replicated.Clip(a.Text)}
			if a.Latched && submit(replicated.Command{LatchAlarm: &latch}) == nil {
				b.Alarms.Saved(a)
			}
		}
		if leader != b.Self {
			continue
		}
		for _, c := range annunciator.Contacts(b.alarmInputs()) {
			if err := submit(replicated.Command{ReportContact: &c}); err != nil {
				b.Log.Info("cannot record the state of a host's contact yet", "of", c.Host, "error", err)
			}
		}
	}
}
