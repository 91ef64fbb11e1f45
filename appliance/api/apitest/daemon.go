// Package apitest supports tests of API clients. It provides a fake daemon and comparison with golden files.
package apitest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence"
	"bumpless/ha/plan"
)

// Daemon is a fake daemon. It records each request and returns canned responses.
type Daemon struct {
	mu      sync.Mutex
	Asked   []string             // one entry for each call, in the form NAME ROLE{REQUEST}
	Refuse  error                // if not nil, the error that every request returns
	Known   *api.Status          // the response of Status; nil means Site
	Defined *api.GuestDefinition // the response of Definition; nil means a minimal definition
	Stays   int                  // the number of guests that a drain cannot move
	Plays   []api.Progress
	Hosts   []api.HostHealth
	// Hold makes Progress block until its context ends, after it has sent the lines in Plays.
	Hold bool
}

// Register adds the handlers of the fake to mux.
func (f *Daemon) Register(mux *api.Mux) {
	api.Handle(mux, api.GetStatus, api.IgnoreRequest(f.Status))
	api.Handle(mux, api.Explain, api.IgnoreCaller(f.Explain))
	api.Handle(mux, api.Advise, api.IgnoreRequest(f.Advise))
	api.Handle(mux, api.ListEvents, api.IgnoreCaller(f.Events))
	api.Handle(mux, api.GetHealth, api.IgnoreCaller(f.Health))
	api.Handle(mux, api.ListStreams, api.IgnoreCaller(f.Streams))
	api.Handle(mux, api.ListFences, api.IgnoreRequest(f.Fences))
	api.Handle(mux, api.Move, f.Move)
	api.Handle(mux, api.Drain, f.Drain)
	api.Handle(mux, api.Resume, f.Resume)
	api.Handle(mux, api.WatchOperation,
		func(ctx context.Context, by api.Caller, r api.OperationRequest, send func(api.Progress)) error {
			if slices.ContainsFunc(mux.Operations().List(), func(o api.Operation) bool { return o.ID == r.ID }) {
				return mux.Operations().Watch(ctx, r.ID, send)
			}
			return f.Progress(ctx, by, r, send)
		})
	api.Handle(mux, api.ListOperations, api.IgnoreRequest(func(context.Context) (api.OperationList, error) {
		return api.OperationList{Operations: mux.Operations().List()}, nil
	}))
	api.Handle(mux, api.GetDefinition, api.IgnoreCaller(f.Definition))
	accepts(f, mux, "host-a can run it", api.AddGuest, api.EditGuest)
	accepts(f, mux, "", api.ResizeGuest)
	api.Handle(mux, api.PrepareDrain, func(_ context.Context, by api.Caller, r api.HostRequest) (api.Accepted, error) {
		return api.Accepted{Operation: "prepare@" + r.Host}, f.note(api.PrepareDrain.Name, by, r)
	})
	accepts(f, mux, "", api.AcknowledgeAlarms, api.ShelveAlarms, api.UnshelveAlarms)
	api.Handle(mux, api.ListAlarms,
		func(_ context.Context, by api.Caller, r api.AlarmsRequest) (api.AlarmList, error) {
			return api.AlarmList{Alarms: []api.Alarm{}}, f.note("alarms", by, r)
		})
	accepts(f, mux, "", api.RemoveGuest)
	for _, w := range []api.Work[api.BackupRequest]{api.CreateBackup, api.DeleteBackup, api.Restore} {
		api.Handle(mux, w, func(_ context.Context, by api.Caller, r api.BackupRequest, _ func(api.Progress)) error {
			return f.note(w.Name, by, r)
		})
	}
	accepts(f, mux, "", api.StartGuest, api.StopGuest, api.RestartGuest)
	accepts(f, mux, "", api.SetFirmware)
	accepts(f, mux, "", api.Init)
	accepts(f, mux, "", api.Recover)
	accepts(f, mux, "", api.RemoveHost)
	api.Handle(mux, api.WatchConsole, f.Console)
	api.Handle(mux, api.WriteConsole, f.Type)
	api.Handle(mux, api.ApplyConfig,
		func(context.Context, api.Caller, api.ApplyConfigRequest) (api.ConfigResult, error) {
			return api.ConfigResult{Revision: 1}, nil
		})
	api.Handle(mux, api.GetConfig, func(context.Context, api.Caller, api.Nothing) (api.Config, error) {
		return api.Config{Revision: 1, Text: string(config.Example)}, nil
	})
	api.Handle(mux, api.Revoke, f.Revoke)
	api.Handle(mux, api.ConfirmOff, f.ConfirmOff)
	api.Handle(mux, api.ListRecords, api.IgnoreCaller(f.Records))
	api.Handle(mux, api.AddNote, f.Note)
	api.Handle(mux, api.RunDrill, f.Drill)
	api.Handle(mux, api.RunDisruptiveDrill, f.Drill)
	api.Handle(mux, api.ApproveDrill, f.ApproveDrill)
}

// accepts registers handlers that accept each request and record it under its route name. plan is returned as a line of
// each response's plan.
func accepts[In any](f *Daemon, mux *api.Mux, plan string, endpoints ...api.Endpoint[In, api.Accepted]) {
	for _, e := range endpoints {
		api.Handle(mux, e, func(_ context.Context, by api.Caller, r In) (api.Accepted, error) {
			return api.Accepted{
				Text: e.Name + " is accepted",
				Plan: slices.Collect(strings.Lines(plan)),
			}, f.note(e.Name, by, r)
		})
	}
}

// Mux returns a Mux with the handlers of the fake, which logs nothing.
func (f *Daemon) Mux() *api.Mux {
	mux := api.NewMux(slog.New(slog.DiscardHandler))
	f.Register(mux)
	return mux
}

// Conn returns a connection to the fake daemon for an unnamed caller with the role ENGINEER. The requests of this
// caller are recorded in Asked without a role.
func (f *Daemon) Conn() api.Conn { return f.Mux().As(api.Caller{Role: api.Engineer}) }

func (f *Daemon) note(name string, by api.Caller, r any) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	b, err := json.Marshal(r)
	if err != nil {
		panic(err)
	}
	if by.Name == "" {
		by.Role = ""
	}
	f.Asked = append(f.Asked, fmt.Sprintf("%s %s%s", name, by.Role, b))
	return f.Refuse
}

// All returns every recorded request, oldest first.
func (f *Daemon) All() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]string(nil), f.Asked...)
}

// Last returns the newest recorded request, or "" if there is none.
func (f *Daemon) Last() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.Asked) == 0 {
		return ""
	}
	return f.Asked[len(f.Asked)-1]
}

// Site is the default response of Status.
var Site = api.Status{
	Site:           "north",
	Host:           "host-a",
	Leader:         "host-b",
	Index:          41,
	LeaseLeftS:     2.5,
	Alarms:         []api.Alarm{},
	FailoverDelayS: 10.01,
	FailoverDelay:  "failover delay 10.01s = lease 3s + ...",
	IfLost: []plan.Loss{
		{Host: "host-a", Guests: []plan.Fate{
			{Guest: "main1", Verdict: plan.StaysDown, Gap: plan.GapPartner, Reason: "its partner main2 would be down too"},
		}},
		{Host: "host-b", Tolerated: true, Guests: []plan.Fate{
			{Guest: "main1", Verdict: plan.KeepsRunning, Host: "host-a"},
		}},
	},
	Redundancy: api.Redundancy{Reasons: []api.RedundancyReason{
		{
			Code:    api.RedundancyOutOfService,
			Subject: api.Subject{Host: "host-b"},
			Text:    "host host-b is out of service (maintenance)",
		},
	}},
	Hosts: []api.HostStatus{
		{
			Name:          "host-a",
			Role:          "server",
			Service:       "in-service",
			Votes:         true,
			LastContactS:  new(0.02),
			MemoryMiB:     4096,
			FreeMemoryMiB: 2048,
		},
		{
			Name:          "host-b",
			Role:          "server",
			Service:       "maintenance",
			Votes:         true,
			LastContactS:  new(0.25),
			MemoryMiB:     4096,
			FreeMemoryMiB: 4096,
		},
		{Name: "witness", Role: "witness", Service: "in-service", Votes: true},
	},
	Guests: []api.Guest{
		{
			Name:        "main1",
			WantRunning: true,
			Owner:       "host-a",
			Epoch:       3,
			MayRun:      []string{"host-a"},
			MemoryMiB:   2048,
			BudgetMs:    300,
			Group:       "bay-1",
			Failover:    "pinned",
			LocalState:  "running",
		},
		{
			Name:        "main2",
			WantRunning: true,
			Epoch:       1,
			MayRun:      []string{},
			MemoryMiB:   2048,
			BudgetMs:    250,
			Move:        "main2-2",
			MoveTo:      "host-a",
			MovePhase:   "preparing",
		},
	},
}

func (f *Daemon) Status(context.Context) (api.Status, error) {
	if f.Known != nil {
		return *f.Known, f.note("status", api.Caller{}, api.Nothing{})
	}
	return Site, f.note("status", api.Caller{}, api.Nothing{})
}

func (f *Daemon) Move(_ context.Context, by api.Caller, r api.MoveRequest) (api.Accepted, error) {
	err := f.note("move", by, r)
	if r.DryRun {
		return api.Accepted{Text: "would move"}, err
	}
	return api.Accepted{Operation: r.Guest + "-4", Text: "guest " + r.Guest + " moves from host-a to " + r.To}, err
}

func (f *Daemon) Drain(_ context.Context, by api.Caller, r api.HostRequest) (api.Accepted, error) {
	if f.Stays > 0 {
		return api.Accepted{
			Text:      "would take it out of service; 1 guest stays",
			Plan:      []string{"guest main1 stays: no room"},
			Remaining: f.Stays,
		}, f.note("drain", by, r)
	}
	return api.Accepted{
		Operation: "drain@" + r.Host,
		Text:      "host " + r.Host + " is taken out of service; 1 guest moves",
		Plan:      []string{"guest main1 moves to host-b: only place"},
	}, f.note("drain", by, r)
}

func (f *Daemon) Resume(_ context.Context, by api.Caller, r api.HostRequest) (api.Accepted, error) {
	return api.Accepted{Text: "host " + r.Host + " is in service"}, f.note("resume", by, r)
}

func (f *Daemon) ConfirmOff(_ context.Context, by api.Caller, r api.HostRequest) (api.Accepted, error) {
	err := f.note("confirm-off", by, r)
	if r.DryRun {
		return api.Accepted{Text: "would count host " + r.Host + " as switched off"}, err
	}
	return api.Accepted{Text: "host " + r.Host + " counts as switched off"}, err
}

func (f *Daemon) Fences(context.Context) ([]api.Fence, error) {
	return []api.Fence{
			{Host: "host-a", Kind: "ipmi", Power: "on", Usable: true, TookMs: 4.2},
			{Host: "host-b", Power: "unknown", Reason: "no device"},
		},
		f.note("fence", api.Caller{}, api.Nothing{})
}

func (f *Daemon) Health(_ context.Context, r api.HealthRequest) ([]api.HostHealth, error) {
	return f.Hosts, f.note("health", api.Caller{}, r)
}

func (f *Daemon) Streams(_ context.Context, r api.StreamsRequest) ([]api.GuestStreams, error) {
	wait := 1.5
	return []api.GuestStreams{
		{Guest: "main1", VCPUWaitPercent: &wait, Streams: []api.StreamStatus{
			{
				Kind:        "goose",
				Ref:         "MAIN1LD0/LLN0$GO$gcbTrip",
				State:       "on-time",
				LastFrameMs: 12,
				IntervalMs:  1000,
				DeadlineMs:  1500,
				Frames:      9,
			},
			{
				Kind:        "sv",
				Ref:         "MU01",
				State:       "late",
				Reason:      "5 samples are missing",
				LastFrameMs: 0.25,
				IntervalMs:  0.25,
				DeadlineMs:  100,
				Missed:      5,
			}}},
		{Guest: "main2", Streams: []api.StreamStatus{}}}, f.note("streams", api.Caller{}, r)
}

func (f *Daemon) Explain(_ context.Context, r api.ExplainRequest) ([]api.Explanation, error) {
	return []api.Explanation{{
		Guest:  "main1",
		Text:   "stays where it is",
		Detail: json.RawMessage(`{"reason":"stays"}`),
	}}, f.note("explain", api.Caller{}, r)
}

func (f *Daemon) Advise(context.Context) (api.Advice, error) {
	return api.Advice{
			Situation: "nothing",
			Text:      []string{"host host-a: ok; 1 guests", "nothing should be moved now"},
			Detail:    json.RawMessage(`{"situation":"nothing"}`),
		},
		f.note("advise", api.Caller{}, api.Nothing{})
}

func (f *Daemon) Events(_ context.Context, r api.EventsRequest) ([]api.Event, error) {
	err := f.note("events", api.Caller{}, r)
	if r.After >= 7 {
		return []api.Event{}, err
	}
	return []api.Event{{
		Index: 7,
		AtMs:  1700000000000,
		By:    "eva",
		Role:  "OPERATOR",
		Kind:  "move-begun",
		Cause: "user",
		Text:  "move main1\x1b[2J\nto host-b",
		Guest: "main1",
		Move:  "main1-4",
	}}, err
}

// endStates maps the outcome or the phase of a final line to the state of its operation.
var endStates = map[string]api.OperationState{
	"moved": api.OperationSucceeded, "maintenance": api.OperationSucceeded, api.PhasePrepared: api.OperationSucceeded,
	"refused": api.OperationRefused,
}

func (f *Daemon) Progress(ctx context.Context, _ api.Caller, r api.OperationRequest, send func(api.Progress)) error {
	if err := f.note("progress", api.Caller{}, r); err != nil {
		return err
	}
	o := api.Operation{ID: r.ID, Kind: api.OperationMove, Subject: "main1", By: "eva", State: api.OperationRunning}
	if kind, host, ofHost := strings.Cut(r.ID, "@"); ofHost {
		o.Kind, o.Subject = kind, host
	}
	send(api.Progress{Operation: &o})
	for _, p := range f.Plays {
		if p.Move != "" {
			p.BudgetMs = Site.Guests[0].BudgetMs
		}
		if p.Final {
			o.State, o.Result, p.Operation = cmp.Or(endStates[cmp.Or(p.Outcome, p.Phase)], api.OperationFailed), p.Text, &o
		}
		send(p)
	}
	if f.Hold {
		<-ctx.Done()
		return ctx.Err()
	}
	return nil
}

func (f *Daemon) Revoke(_ context.Context, by api.Caller, r api.RevokeRequest) (api.Accepted, error) {
	if err := f.note("revoke", by, r); err != nil {
		return api.Accepted{}, err
	}
	return api.Accepted{Text: "revoked"}, nil
}

func (f *Daemon) Definition(_ context.Context, r api.GuestNameRequest) (api.GuestDefinition, error) {
	if f.Defined != nil {
		return *f.Defined, f.note("definition", api.Caller{}, r)
	}
	return api.GuestDefinition{Guest: r.Guest, Text: "name: " + r.Guest + "\n", Index: 7}, f.note("definition",
		api.Caller{}, r)
}

func (f *Daemon) Console(ctx context.Context, by api.Caller, r api.ConsoleRequest, send func(api.ConsoleLine)) error {
	if err := f.note("console", by, r); err != nil {
		return err
	}
	send(api.ConsoleLine{Host: "host-a"})
	send(api.ConsoleLine{Text: []byte("login: \x1b[2J")})
	if !r.NoFollow {
		<-ctx.Done()
		return ctx.Err()
	}
	send(api.ConsoleLine{Final: true})
	return nil
}

func (f *Daemon) Type(_ context.Context, by api.Caller, r api.TypeRequest) (api.Nothing, error) {
	return api.Nothing{}, f.note("type", by, r)
}

// MovedResult is the JSON result that the migrator reports for a successful move.
const MovedResult = `{"outcome":"moved","policy":"bumpless","budget_ms":300,"estimate_ms":28.5,"stop_ms":31.25,` +
	`"total_s":4.5,"link_bytes":12300000,"ram_bytes":2147483648,"digest_equal":true,"passes":3,"parts":{}}`

// Drained returns the progress lines of a drain that moves one guest.
func Drained() []api.Progress {
	line := func(phase string) api.Progress {
		return api.Progress{AtMs: 1, Move: "main1-4", Guest: "main1", From: "host-a", To: "host-b", Phase: phase}
	}
	list := []api.Progress{line("preparing"), line("ready"), line("connect"), line("stream")}
	for i := range 3 {
		p := line("stream")
		p.Pass = &api.Pass{
			Number:        uint32(i + 1),
			Pages:         1000 >> i,
			HeldBytes:     1 << 20,
			QueuedBytes:   4096,
			LinkBytes:     9e6,
			LinkBytesPerS: 98.3e6,
			EstimateMs:    80 / float64(i+1),
		}
		list = append(list, p)
	}
	for _, phase := range []string{"about-to-stop", "stop", "drain", "load", "ready", "commit", "running"} {
		list = append(list, line(phase))
	}
	end := line("finished")
	end.Outcome, end.Result = "moved", json.RawMessage(MovedResult)
	end.FirstFrame = &api.FirstFrame{Received: true, AfterMs: 23}
	return append(list, end, api.Progress{
		AtMs:  2,
		From:  "host-a",
		Phase: "maintenance",
		Final: true,
		Text:  "host host-a runs no guest and can be switched off; no other host may fail until it is back",
	})
}

// RefusedMove returns the progress lines of a move that the migrator refused.
func RefusedMove() []api.Progress {
	return []api.Progress{{
		AtMs:    1,
		Move:    "main1-4",
		Guest:   "main1",
		From:    "host-a",
		To:      "host-b",
		Phase:   "finished",
		Outcome: "refused",
		Reason:  "needs 1.4x the link, or a budget of 84 ms",
		Final:   true,
	}}
}

// EndedMove returns the progress lines of a move with the given outcome, reason and JSON result of the migrator.
func EndedMove(outcome, reason, result string) []api.Progress {
	p := RefusedMove()
	p[0].Outcome, p[0].Reason, p[0].Result = outcome, reason, json.RawMessage(result)
	return p
}

func (f *Daemon) Records(_ context.Context, r api.RecordsRequest) ([]evidence.Envelope, error) {
	return nil, f.note("records", api.Caller{}, r)
}

func (f *Daemon) ApproveDrill(_ context.Context, by api.Caller, r api.ApproveRequest) (api.Accepted, error) {
	return api.Accepted{Text: "drill move main1, requested by anna (OPERATOR), begins"}, f.note("drill/approve", by, r)
}

func (f *Daemon) Note(_ context.Context, by api.Caller, r api.NoteRequest) (api.Accepted, error) {
	return api.Accepted{Text: "noted"}, f.note("note", by, r)
}

func (f *Daemon) Drill(_ context.Context, by api.Caller, r api.DrillRequest, send func(api.Progress)) error {
	if err := f.note("drill", by, r); err != nil {
		return err
	}
	send(api.Progress{Phase: "step", Text: "guest main1 moves"})
	outcome := "passed"
	if r.Target == "main2" {
		outcome = "failed"
	}
	send(api.Progress{
		Phase:   "finished",
		Text:    "the drill " + outcome,
		Outcome: outcome,
		Record:  "host-a-abcd-1",
		Final:   true,
	})
	return nil
}
