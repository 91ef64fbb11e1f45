package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
)

// everyone who has a certificate of the site. Hosts' daemons are among them:
// a daemon passes on a question that its leader knows better.
var everyone = []string{Viewer, Operator, Engineer, "INSTALLER", "SECADM", "SECAUD", "RBACMNT", HostRole}

var operators = []string{Operator, Engineer}

// installers set a site up, and change what it consists of.
var installers = []string{Operator, Engineer, "INSTALLER"}

// maintainers change what a host runs. A host's daemon may not: whoever has one host
// would have all.
var maintainers = []string{Engineer, "INSTALLER"}

var hosts = []string{HostRole}

// operatorsOrHosts: a daemon passes on what belongs to a guest's host.
var operatorsOrHosts = []string{Operator, Engineer, HostRole}

// Verbs says which roles each verb needs, whichever way it comes in: over TLS,
// the unix socket or the serial port.
var Verbs = map[string][]string{
	"status":   everyone,
	"explain":  everyone,
	"advise":   everyone,
	"events":   everyone,
	"fence":    everyone,
	"health":   everyone,
	"streams":  everyone,
	"progress": everyone,

	"definition": everyone,

	"images":     everyone,
	"image":      {Engineer, HostRole}, // files of the hosts
	"image/take": {Engineer, HostRole},

	"snapshots": everyone,
	"snapshot":  operators, // to restore or remove one needs ENGINEER besides

	"guest":   operators,
	"power":   operators,
	"console": operatorsOrHosts,
	"type":    operatorsOrHosts,
	"screen":  operatorsOrHosts,

	"latency": operatorsOrHosts, // it wakes up 1000 times a second on each of the guests' CPUs

	"move":   operators,
	"drain":  operators,
	"resume": operators,
	"init":   installers,
	"member": installers,
	"revoke": {Engineer, "SECADM"},
	"trace":  operators, // it costs the host a core, and the guest some speed

	"confirm-off": {Engineer}, // a wrong word makes two copies of a guest

	"machine/versions": everyone,
	"machine/bundle":   maintainers,
	"machine/install":  maintainers,
	"machine/restart":  maintainers,
	"machine/turn":     maintainers,
	"records":          everyone,
	"drill":            operators, // one that stops guests needs ENGINEER besides
	"drill/approve":    operators,
	"note":             {Operator, Engineer, "SECAUD"}, // nobody changes a record

	"host/lease":        hosts,
	"host/propose":      hosts,
	"host/ping":         hosts,
	"host/check-guest":  hosts,
	"host/capabilities": hosts,
	"host/commit":       hosts,
	"host/sleep":        hosts,

	"host/confirm-off": hosts,
	"host/progress":    hosts,

	"host/snapshots": hosts,
	"host/snapshot":  hosts,

	"host/disk":        hosts,
	"host/disks-whole": hosts,

	"host/measure": hosts,
	"host/sign":    hosts,
	"host/keep":    hosts,
	"host/missed":  hosts,
	"host/approve": hosts,
	"host/strike":  hosts,
}

// Allow refuses a verb that the caller's role does not have, and says which
// roles have it. A verb that is not in the table is refused to everybody.
func Allow(c Caller, verb string) error {
	roles := Verbs[verb]
	if slices.Contains(roles, c.Role) {
		return nil
	}
	return &Refusal{Code: "permission-denied", Text: fmt.Sprintf("%s has the role %s; %s needs one of %v", c.Name, c.Role, verb, roles)}
}

// As is the backend as one caller sees it: every order is the caller's, is checked
// against Verbs, and a refusal is logged. It is for ways in that prove who calls by
// themselves, as the serial port does by where it is.
func As(b Backend, c Caller, log *slog.Logger) Backend { return as{b, c, log} }

type as struct {
	b   Backend
	c   Caller
	log *slog.Logger
}

func checked[In, Out any](a as, verb string, in In, do func(In) (Out, error)) (out Out, err error) {
	err = a.checked(verb, func() error {
		out, err = do(in)
		return err
	})
	return out, err
}

func (a as) checked(verb string, do func() error) error {
	err := Allow(a.c, verb)
	if err == nil {
		err = do()
	}
	if err != nil && !errors.Is(err, context.Canceled) { // who goes away is refused nothing
		LogRefusal(a.log, verb, a.c, err)
	}
	return err
}

func (a as) Status(ctx context.Context) (Status, error) {
	return checked(a, "status", ctx, a.b.Status)
}

func (a as) Move(ctx context.Context, _ Caller, r MoveRequest) (Accepted, error) {
	return checked(a, "move", r, func(r MoveRequest) (Accepted, error) { return a.b.Move(ctx, a.c, r) })
}

func (a as) Drain(ctx context.Context, _ Caller, r HostRequest) (Accepted, error) {
	return checked(a, "drain", r, func(r HostRequest) (Accepted, error) { return a.b.Drain(ctx, a.c, r) })
}

func (a as) Resume(ctx context.Context, _ Caller, r HostRequest) (Accepted, error) {
	return checked(a, "resume", r, func(r HostRequest) (Accepted, error) { return a.b.Resume(ctx, a.c, r) })
}

func (a as) Init(ctx context.Context, _ Caller, r InitRequest) (Accepted, error) {
	return checked(a, "init", r, func(r InitRequest) (Accepted, error) { return a.b.Init(ctx, a.c, r) })
}

func (a as) Member(ctx context.Context, _ Caller, r MemberRequest) (Accepted, error) {
	return checked(a, "member", r, func(r MemberRequest) (Accepted, error) { return a.b.Member(ctx, a.c, r) })
}

func (a as) ConfirmOff(ctx context.Context, _ Caller, r HostRequest) (Accepted, error) {
	return checked(a, "confirm-off", r, func(r HostRequest) (Accepted, error) { return a.b.ConfirmOff(ctx, a.c, r) })
}

func (a as) Fences(ctx context.Context) ([]Fence, error) {
	return checked(a, "fence", ctx, a.b.Fences)
}

func (a as) Health(ctx context.Context, r HealthRequest) ([]HostHealth, error) {
	return checked(a, "health", r, func(r HealthRequest) ([]HostHealth, error) { return a.b.Health(ctx, r) })
}

func (a as) Streams(ctx context.Context, r StreamsRequest) ([]GuestStreams, error) {
	return checked(a, "streams", r, func(r StreamsRequest) ([]GuestStreams, error) { return a.b.Streams(ctx, r) })
}

func (a as) Revoke(ctx context.Context, _ Caller, r RevokeRequest) (Accepted, error) {
	return checked(a, "revoke", r, func(r RevokeRequest) (Accepted, error) { return a.b.Revoke(ctx, a.c, r) })
}

func (a as) Explain(ctx context.Context, r ExplainRequest) ([]Explanation, error) {
	return checked(a, "explain", r, func(r ExplainRequest) ([]Explanation, error) { return a.b.Explain(ctx, r) })
}

func (a as) Advise(ctx context.Context) (Advice, error) {
	return checked(a, "advise", ctx, a.b.Advise)
}

func (a as) Events(ctx context.Context, r EventsRequest) ([]Event, error) {
	return checked(a, "events", r, func(r EventsRequest) ([]Event, error) { return a.b.Events(ctx, r) })
}

func (a as) Progress(ctx context.Context, r ProgressRequest, tell func(Progress)) error {
	return a.checked("progress", func() error { return a.b.Progress(ctx, r, tell) })
}

func (a as) Trace(ctx context.Context, _ Caller, r TraceRequest, tell func(TraceLine)) error {
	return a.checked("trace", func() error { return a.b.Trace(ctx, a.c, r, tell) })
}
