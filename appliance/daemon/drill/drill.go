package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

// Site is what a drill works with: the orders of people, faults, and the recorder.
type Site interface {
	Status(ctx context.Context) (api.Status, error)
	// Hold the site for the drill until end is called: no other one begins meanwhile. held ends with
	// ErrLost when the hold is lost; another host ends the drill then.
	Hold(ctx context.Context, by api.Caller, r api.DrillRequest) (held context.Context, end func(), err error)
	// PartnerTrouble says why a partner of the guest is not proved to do its work, "" when all are.
	PartnerTrouble(ctx context.Context, guest string) string
	Move(ctx context.Context, by api.Caller, r api.MoveRequest) (api.Accepted, error)
	Progress(ctx context.Context, r api.ProgressRequest, tell func(api.Progress)) error
	Fences(ctx context.Context) ([]api.Fence, error)
	// SwitchPower of a host at its fence device, and return when the device reads so.
	SwitchPower(ctx context.Context, host string, on bool) error
	// InjectFault has a fault happen on a host.
	InjectFault(ctx context.Context, host string, r api.FaultRequest) error
	Measurements(ctx context.Context, ago time.Duration, guests []string) ([]audit.Host, []audit.Measurement)
	Write(ctx context.Context, d audit.Draft) (audit.Record, error)
}

// plan of a drill, fixed before it begins.
type plan struct {
	text   string   // what happens, in a sentence
	claim  string   // what is to be shown
	hosts  []string // under test
	guests []string // that are measured
	down   []string // guests whose work stops
	limits []audit.Limit
	steps  []string // for people
	// run until the first surprise; restore what was changed, after a surprise too.
	run     func(ctx context.Context, d *drill) error
	restore func(ctx context.Context, d *drill) error
}

// kinds of drills.
var kinds = map[string]func(ctx context.Context, d *drill) (plan, error){
	"move":                   planMove,
	"link":                   planLink,
	replicated.DrillFailover: planFailover,
	replicated.DrillPower:    planPower,
	replicated.DrillHang:     planHang,
}

// drill that is being planned, or runs.
type drill struct {
	Site
	by     api.Caller
	order  api.DrillRequest
	status api.Status // when it was planned
	tell   func(api.DrillLine)
	steps  []audit.Step
	began  time.Duration
}

func refuse(code, format string, args ...any) error {
	return &api.Refusal{Code: code, Text: fmt.Sprintf(format, args...)}
}

// Run a drill to its end. The error is a refusal, or says why there is no record; how the
// drill itself has ended is in the last line.
func Run(ctx context.Context, s Site, by api.Caller, r api.DrillRequest, tell func(api.DrillLine)) error {
	d := &drill{Site: s, by: by, order: r, tell: tell}
	p, err := d.plan(ctx)
	if err != nil {
		return err
	}
	if r.DryRun {
		d.say("plan", "%s", p.text)
		for _, step := range p.steps {
			d.say("plan", "%s", step)
		}
		for _, l := range p.limits {
			d.say("plan", "limit: %s", l)
		}
		tell(api.DrillLine{AtMs: time.Now().UnixMilli(), Phase: "finished", Text: "nothing was done", Outcome: "planned", Final: true})
		return nil
	}
	held, end, err := s.Hold(ctx, by, r)
	if err != nil {
		return err
	}
	defer end()
	if err := d.requireRedundancy(ctx); err != nil { // another drill may have ended just now
		return err
	}
	d.began = clock.Now()
	began := time.Now()
	d.step("%s", p.text)
	outcome, why := d.conduct(held, p)
	clock.Pause(ctx, settle)
	after, _ := s.Status(ctx) // without an answer the record says nothing of it
	rec, err := s.Write(ctx, audit.Draft{Since: d.began - listenBefore, Guests: p.guests, UnderTest: p.hosts, Record: audit.Record{
		Kind: audit.Drill, Drill: Name(r.Kind, r.Target), BeganMs: began.UnixMilli(), EndedMs: time.Now().UnixMilli(), Text: "drill " + r.Kind + " " + r.Target + ": " + p.text,
		RequestedBy: audit.User{Name: by.Name, Role: by.Role}, Reason: r.Reason, Claim: p.claim, Limits: p.limits,
		Before: places(d.status), After: places(after), Steps: d.steps, Outcome: outcome, OutcomeReason: why}})
	if err != nil {
		return fmt.Errorf("the drill %s, and there is no record of it: %w", outcome, err)
	}
	if broken := rec.Broken(); len(broken) > 0 && outcome == "passed" {
		outcome, why = "failed", strings.Join(broken, "; ")
	}
	text := "the drill " + outcome
	if why != "" {
		text += ": " + why
	}
	tell(api.DrillLine{AtMs: time.Now().UnixMilli(), Phase: "finished", Text: text, Outcome: outcome, Record: rec.ID, Final: true})
	return nil
}

// ErrLost ends a drill whose conductor could not renew its hold of the site.
var ErrLost = errors.New("this host has lost the site's log: another one ends the drill")

func lost(held context.Context) bool { return errors.Is(context.Cause(held), ErrLost) }

// conduct the drill to its end, or to the first surprise.
func (d *drill) conduct(held context.Context, p plan) (outcome, why string) {
	outcome = "passed"
	if err := p.run(held, d); err != nil {
		outcome, why = "aborted", err.Error()
		d.step("aborted: %v", err)
	}
	if lost(held) {
		d.step("%v", ErrLost)
		return "aborted", ErrLost.Error()
	}
	if err := p.restore(held, d); err != nil {
		if why != "" {
			why += "; "
		}
		outcome, why = "aborted", why+"not restored: "+err.Error()
		d.step("not restored: %v", err)
	}
	return outcome, why
}

const (
	// settle after the last step: a guest that has just moved is slower for a while.
	settle = 2 * time.Second
	// listenBefore the beginning, to know how often a guest sends.
	listenBefore = 3 * time.Second
)

func (d *drill) plan(ctx context.Context) (plan, error) {
	planOf, known := kinds[d.order.Kind]
	if !known {
		return plan{}, refuse("malformed", "no drill is called %.40q: there are move, link, failover, power and hang", d.order.Kind)
	}
	if len(d.order.Reason) > audit.MaxNote { // no record could hold it, after all was done
		return plan{}, refuse("malformed", "the reason (--reason) has %d bytes: want at most %d", len(d.order.Reason), audit.MaxNote)
	}
	if d.order.Force && d.by.Role != api.Engineer {
		return plan{}, refuse("permission-denied", "%s has the role %s: forcing a drill needs the role %s", d.by.Name, d.by.Role, api.Engineer)
	}
	if err := d.requireRedundancy(ctx); err != nil {
		return plan{}, err
	}
	p, err := planOf(ctx, d)
	if err != nil {
		return p, err
	}
	return p, d.allowed(ctx, p)
}

// ComesBack is how long a host that has just returned may take to be heard over each LAN.
const ComesBack = 4 * time.Second

// requireRedundancy updates d.status, and refuses the drill unless the site is fully redundant within ComesBack.
func (d *drill) requireRedundancy(ctx context.Context) (err error) {
	for end := clock.Now() + ComesBack; ; {
		if d.status, err = d.Status(ctx); err != nil || d.status.Redundancy.Redundant {
			return err
		}
		if clock.Now() > end || !clock.Pause(ctx, lookEvery) {
			return refuse("not-redundant", "no drill while the site is not fully redundant: %s", d.status.Redundancy.Missing())
		}
	}
}

// allowed: guests whose work stops have a partner that does it meanwhile, or the drill is forced.
func (d *drill) allowed(ctx context.Context, p plan) error {
	if len(p.down) > 0 && d.by.Role != api.Engineer {
		return refuse("permission-denied", "%s has the role %s: a drill that stops guests (%s) needs the role %s", d.by.Name, d.by.Role, strings.Join(p.down, ", "), api.Engineer)
	}
	for _, name := range p.guests {
		if why := d.PartnerTrouble(ctx, name); why != "" {
			return refuse("partner-down", "no drill with guest %s: %s", name, why)
		}
	}
	for _, name := range p.down {
		g, _ := guest(d.status, name)
		if !d.order.Force && !slices.ContainsFunc(d.status.Guests, func(x api.Guest) bool { return x.Name != name && x.Group != "" && x.Group == g.Group && x.WantRunning }) {
			return refuse("partner-down", "guest %s has no partner: nobody would do its work until it runs again; --force if that is meant", name)
		}
	}
	return nil
}

func (d *drill) say(phase, format string, args ...any) {
	d.tell(api.DrillLine{AtMs: time.Now().UnixMilli(), Phase: phase, Text: fmt.Sprintf(format, args...)})
}

// step is for the record, too.
func (d *drill) step(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	d.steps = append(d.steps, audit.Step{AtMs: time.Now().UnixMilli(), Text: text})
	d.say("step", "%s", text)
}
