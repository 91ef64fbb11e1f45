package control

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// The cluster state holds the moves and the drains, so every host can report them. Any other operation is in the
// api.OperationTable of the host that runs it, and the other servers forward requests to that host.

// operationsTimeout is how long a host may take to list its operations.
const operationsTimeout = 3 * time.Second

// operations handles the requests about operations.
type operations struct {
	*Backend
	table *api.OperationTable
}

func (b *Backend) registerOperations(mux *api.Mux) {
	s := operations{b, mux.Operations()}
	api.Handle(mux, api.ListOperations, s.list)
	api.Handle(mux, api.WatchOperation, s.watch)
	api.Handle(mux, api.CancelOperation, s.cancel)
	api.Handle(mux, api.PeerCancelOperation,
		func(ctx context.Context, host api.Caller, r api.PeerCancelRequest) (api.Accepted, error) {
			return s.table.Cancel(ctx, host.Vouch(r.By), r.CancelRequest)
		})
}

// hostOperationID returns the ID of a host's latest operation of the kind api.OperationDrain or api.OperationPrepare.
func hostOperationID(kind, host string) string { return kind + "@" + host }

// runnerOf returns the host in whose table an operation with this ID is, or "" for a move, a drain or a name.
func runnerOf(id string) string {
	if kind, host, _ := strings.Cut(id, "@"); kind != api.OperationDrain && kind != api.OperationPrepare {
		return host
	}
	return ""
}

func (s operations) list(ctx context.Context, by api.Caller, _ api.Nothing) (api.OperationList, error) {
	if by.IsHost() {
		return api.OperationList{Operations: s.table.List()}, nil
	}
	list := s.inTables(ctx, append(s.Cluster.Others(), s.Self))
	list.Operations = slices.DeleteFunc(list.Operations, func(o api.Operation) bool { return o.Allow(by) != nil })
	list.Operations = sortedByStart(append(list.Operations, s.inState(ctx, s.Loop.State())...))
	return list, nil
}

func sortedByStart(list []api.Operation) []api.Operation {
	slices.SortStableFunc(list, func(a, b api.Operation) int { return cmp.Compare(a.BeganMs, b.BeganMs) })
	return list
}

// inTables returns the operations that run on the hosts. A witness may not ask other hosts.
func (s operations) inTables(ctx context.Context, hosts []string) api.OperationList {
	ctx, cancel := context.WithTimeout(ctx, s.Config.Current().Timing.PeerTimeout(operationsTimeout))
	defer cancel()
	found, errs := make([]api.OperationList, len(hosts)), make([]error, len(hosts))
	var calls sync.WaitGroup
	for i, host := range hosts {
		if host == s.Self {
			found[i].Operations = s.table.List()
		} else if errs[i] = s.Cluster.RequireServer(); errs[i] == nil {
			calls.Go(func() { found[i], errs[i] = api.ListOperations.Call(ctx, s.Cluster.Peer(host), api.Nothing{}) })
		}
	}
	calls.Wait()
	list := api.OperationList{Operations: []api.Operation{}}
	for i, host := range hosts {
		foreign := slices.ContainsFunc(found[i].Operations, func(o api.Operation) bool { return runnerOf(o.ID) != host })
		if errs[i] != nil || foreign || len(found[i].Operations) > api.MaxOperations {
			list.Unreachable = append(list.Unreachable, host)
			continue
		}
		list.Operations = append(list.Operations, found[i].Operations...)
	}
	return list
}

// inState returns the moves, and then each host's latest drain and its preparation.
func (s operations) inState(ctx context.Context, state replicated.State) (list []api.Operation) {
	for _, m := range slices.Concat(state.PastMoves, movesOf(state)) {
		list = append(list, moveOperation(m))
	}
	for _, name := range slices.Sorted(maps.Keys(state.Hosts)) {
		if o, drained := drainOperation(state, name); drained {
			list = append(list, o)
		}
		if h := state.Hosts[name]; h.Prepared && h.Service == plan.InService {
			o, v := hostOperation(api.OperationPrepare, api.PrepareDrain.Route, name, h.PreparedBy), s.currentStandbys()
			if !slices.ContainsFunc(v.guestsOn(name), func(guest string) bool {
				return v.of(guest) != nil && v.of(guest).State != api.StandbyWarm
			}) {
				o.State = api.OperationSucceeded
			}
			list = append(list, o)
		}
	}
	return list
}

func moveOperation(m replicated.Move) api.Operation {
	o := api.Operation{
		ID: m.ID, Kind: api.OperationMove, Subject: m.Guest, Route: api.Move.Name, By: m.By.Name, BeganMs: m.By.AtMs,
		State: api.OperationRunning,
	}
	if m.Phase == replicated.Finished {
		o.State = stateAfter(string(m.Outcome))
		o.Result = strings.TrimSuffix(fmt.Sprintf("from %s to %s: %s: %s", m.From, m.To, m.Outcome, m.OutcomeReason), ": ")
	}
	return o
}

// stateAfter returns the state of a move that has ended with the given plan.Outcome.
func stateAfter(outcome string) api.OperationState {
	switch plan.Outcome(outcome) {
	case plan.Moved:
		return api.OperationSucceeded
	case plan.Refused:
		return api.OperationRefused
	case plan.Cancelled:
		return api.OperationCancelled
	}
	return api.OperationFailed
}

func hostOperation(kind string, route *api.Route, host string, by replicated.Requester) api.Operation {
	return api.Operation{
		ID: hostOperationID(kind, host), Kind: kind, Subject: host, Route: route.Name, By: by.Name, BeganMs: by.AtMs,
		State: api.OperationRunning,
	}
}

// drainOperation returns the latest drain of a host. drained is false if the state shows none.
func drainOperation(s replicated.State, host string) (o api.Operation, drained bool) {
	h := s.Hosts[host]
	o = hostOperation(api.OperationDrain, api.Drain.Route, host, h.By)
	switch h.Service {
	case plan.Draining:
		return o, true
	case plan.Maintenance:
		o.State, o.Result = api.OperationSucceeded, "host "+host+" runs no guest"
		return o, true
	}
	for _, e := range s.Events {
		if e.Host == host && e.Kind == replicated.EventHostDraining {
			o, drained = hostOperation(api.OperationDrain, api.Drain.Route, host, e.By), true
			o.State, o.Result = api.OperationCancelled, fmt.Sprintf("host %s is %s", host, h.Service)
		} else if e.Host == host && e.Kind == replicated.EventHostDrained {
			o.State, o.Result = api.OperationSucceeded, fmt.Sprintf("host %s was emptied, and is now %s", host, h.Service)
		}
	}
	return o, drained
}

// find returns the operation that id selects; see api.OperationRequest. It asks other hosts only if it has to, so that
// a dead host does not delay the cancellation of a move.
func (s operations) find(ctx context.Context, id string) (api.Operation, error) {
	var known []api.Operation
	hosts := append(s.Cluster.Others(), s.Self)
	if host := runnerOf(id); host == "" {
		known = s.inState(ctx, s.Cluster.NewestState(ctx))
		if i := slices.IndexFunc(known, func(o api.Operation) bool {
			return o.ID == id || o.Subject == id && (o.State == api.OperationRunning || o.Kind == api.OperationPrepare)
		}); i >= 0 {
			return known[i], nil
		}
	} else if host != s.Self && s.Config.Host(s.Self).Role == config.Witness {
		return api.Operation{}, s.Cluster.RequireServer()
	} else {
		hosts = slices.DeleteFunc(hosts, func(name string) bool { return name != host })
	}
	list := s.inTables(ctx, hosts)
	if runnerOf(id) != "" && len(list.Unreachable) > 0 {
		return api.Operation{}, fmt.Errorf("host %s, which runs the operation, does not answer", runnerOf(id))
	}
	return choose(sortedByStart(append(known, list.Operations...)), id)
}

// choose returns the operation of the list, which starts with the oldest, that id selects.
func choose(list []api.Operation, id string) (api.Operation, error) {
	list = slices.DeleteFunc(list, func(o api.Operation) bool { return id == "" || o.ID != id && o.Subject != id })
	running := slices.DeleteFunc(slices.Clone(list), func(o api.Operation) bool { return o.State != api.OperationRunning })
	switch {
	case len(list) == 0:
		return api.Operation{}, api.UnknownOperation(id)
	case len(running) > 1:
		return api.Operation{}, api.Refusef(replicated.Malformed,
			"%s has %d operations in progress: pass an ID from `bumpless operation list`", id, len(running))
	case len(running) == 1:
		return running[0], nil
	}
	return list[len(list)-1], nil
}

func (s operations) watch(ctx context.Context, by api.Caller, r api.OperationRequest, send func(api.Progress)) error {
	if by.IsHost() {
		return s.table.Watch(ctx, r.ID, send)
	}
	o, err := s.find(ctx, r.ID)
	switch host := runnerOf(o.ID); {
	case err != nil:
		return err
	case host == "":
		return s.watchInState(ctx, o, send)
	case o.Allow(by) != nil:
		return o.Allow(by)
	case host == s.Self:
		return s.table.Watch(ctx, o.ID, send)
	default:
		return api.WatchOperation.Call(ctx, s.Cluster.Peer(host), api.OperationRequest{ID: o.ID}, send)
	}
}

// watchInState sends the lines of a move, a drain or a preparation, and adds the operation to the first and the last.
func (s operations) watchInState(ctx context.Context, o api.Operation, send func(api.Progress)) error {
	send(api.Progress{AtMs: o.BeganMs, Operation: new(o)})
	onLine := func(p api.Progress) {
		if p.Final {
			p.Operation = new(endOf(s.Loop.State(), o, p))
		}
		send(p)
	}
	switch o.Kind {
	case api.OperationDrain:
		return s.followDrain(ctx, o.Subject, onLine)
	case api.OperationPrepare:
		return followPreparation(ctx, o.Subject, func() standbys { return s.currentStandbys() }, onLine)
	}
	return s.Progress(ctx, api.OperationRequest{ID: o.ID}, onLine)
}

// endOf returns the move, drain or preparation o as its final line leaves it.
func endOf(s replicated.State, o api.Operation, final api.Progress) api.Operation {
	if m, known := s.FindMove(final.Move); known {
		return moveOperation(m)
	}
	switch o.Result = final.Text; {
	case final.Phase == api.PhasePrepared || final.Phase == string(plan.Maintenance):
		o.State = api.OperationSucceeded
	case final.Outcome == string(plan.Refused):
		o.State = api.OperationStalled
	case o.State == api.OperationRunning: // otherwise it had ended before the watch
		o.State = api.OperationCancelled
	}
	return o
}

func (s operations) cancel(ctx context.Context, by api.Caller, r api.CancelRequest) (api.Accepted, error) {
	o, err := s.find(ctx, r.ID)
	if err == nil {
		err = o.Allow(by)
	}
	r.ID = o.ID
	switch host := runnerOf(o.ID); {
	case err != nil:
		return api.Accepted{}, err
	case host == "":
		return s.cancelInState(ctx, by, o, r)
	case host == s.Self:
		return s.table.Cancel(ctx, by, r)
	default:
		return api.PeerCancelOperation.Call(ctx, s.Cluster.Peer(host), api.PeerCancelRequest{By: by, CancelRequest: r})
	}
}
