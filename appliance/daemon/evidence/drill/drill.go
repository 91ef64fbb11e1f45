package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

// Site is the interface through which a drill makes requests, injects faults and writes its record.
type Site interface {
	Status(ctx context.Context) (api.Status, error)
	// Hold takes the site-wide drill lock until end is called. If the lock is lost, held is cancelled with ErrLost
	// and another host finishes the drill.
	Hold(ctx context.Context, by api.Caller, r api.DrillRequest) (held context.Context, end func(), err error)
	// Check returns the error that Hold would return now, without taking the lock. note holds the gate's warnings,
	// and forced is true if r.Force overrides an objection.
	Check(ctx context.Context, by api.Caller, r api.DrillRequest) (note string, forced bool, err error)
	Move(ctx context.Context, by api.Caller, r api.MoveRequest) (api.Accepted, error)
	Progress(ctx context.Context, r api.OperationRequest, send func(api.Progress)) error
	Fences(ctx context.Context) ([]api.Fence, error)
	// SwitchPower switches a host on or off at its fence device, and waits until the device confirms the state.
	SwitchPower(ctx context.Context, host string, on bool) error
	// InjectFault injects a fault on the host.
	InjectFault(ctx context.Context, host string, r api.FaultRequest) error
	Measurements(ctx context.Context, ago time.Duration, guests []string) ([]evidence.Host, []evidence.Measurement)
	// BootTimeout returns how long the guest may take from its start to its first frame.
	BootTimeout(guest string) time.Duration
	// Write adds the measurements and the verdict to d, and signs it.
	Write(ctx context.Context, d evidence.Draft) (evidence.Record, error)
}

// plan describes what a drill will do and its pass criteria. It is fixed before the drill starts.
type plan struct {
	text   string   // what happens, in a sentence
	claim  string   // the guarantee of the product that the drill tests
	hosts  []string // the hosts under test
	guests []string // the guests to measure
	down   []string // the guests that the drill stops
	limits []evidence.Limit
	steps  []string // shown to the user in a dry run
	// estimate is the usual duration, for users who plan their work.
	estimate time.Duration
	// run executes the drill up to the first unexpected result. restore undoes the changes, even if run failed.
	run     func(ctx context.Context, d *drill) error
	restore func(ctx context.Context, d *drill) error
}

// Usual durations, for plan.estimate.
const (
	usualGuestBoot   = 30 * time.Second
	usualServerBoot  = 2 * time.Minute
	usualMoveMiBPerS = 100
)

// kinds maps each kind of drill to the function that plans it.
var kinds = map[string]func(ctx context.Context, d *drill) (plan, error){
	replicated.DrillMove:     planMove,
	"link":                   planLink,
	replicated.DrillFailover: planFailover,
	replicated.DrillPower:    planPower,
	replicated.DrillHang:     planHang,
}

// drill is the state of a drill that is being planned or run.
type drill struct {
	Site
	by      api.Caller
	request api.DrillRequest
	status  api.Status // the site's status when the drill was planned
	onLine  func(api.Progress)
	steps   []evidence.Step
	stops   []evidence.Stop // of the moves of a move drill
	forced  bool            // the drill would be refused for lack of redundancy without --force
	// unmeasurable holds the guests whose blackout no host could measure when the drill was planned.
	unmeasurable map[string]bool
}

// Run plans and runs a drill, and sends its progress to the callback. The final line contains the record's verdict.
// Run returns an error only if the drill was refused or its record could not be written.
func Run(ctx context.Context, s Site, by api.Caller, r api.DrillRequest, send func(api.Progress)) error {
	d := &drill{Site: s, by: by, request: r, onLine: send}
	p, err := d.plan(ctx)
	if err != nil {
		return err
	}
	if r.DryRun {
		d.report("plan", "%s", p.text)
		for _, step := range p.steps {
			d.report("plan", "%s", step)
		}
		for _, l := range p.limits {
			d.report("plan", "limit: %s of guest %s: %s", l.Metric, l.Guest, l.Bound())
		}
		d.checkMeasurable(ctx, p, "plan")
		send(api.Progress{
			AtMs:    time.Now().UnixMilli(),
			Phase:   "finished",
			Text:    "nothing was done",
			Outcome: "planned",
			Preview: &api.DrillPreview{Text: p.text, Down: p.down, EstimateS: int(p.estimate.Seconds())},
			Final:   true,
		})
		return nil
	}
	d.checkMeasurable(ctx, p, "step")
	if err := api.ForbidCancel(ctx, "a drill that has begun runs to its end, so that it restores the site"); err != nil {
		return err
	}
	held, end, err := s.Hold(ctx, by, r)
	if err != nil {
		return err
	}
	defer end()
	if err := d.requireRedundancy(ctx); err != nil { // check again, because another drill may have just ended
		return err
	}
	began := time.Now()
	d.step("%s", p.text)
	outcome, reason := d.execute(held, p)
	clock.Pause(ctx, settleTime)
	after, _ := s.Status(ctx) // on error, the record omits the final placement
	rec, err := s.Write(ctx, evidence.Draft{
		Since:     began,
		Guests:    p.guests,
		UnderTest: p.hosts,
		Record: evidence.Record{
			Kind:          evidence.Drill,
			Drill:         Name(r.Kind, r.Target),
			BeganMs:       began.UnixMilli(),
			EndedMs:       time.Now().UnixMilli(),
			Text:          "drill " + r.Kind + " " + r.Target + ": " + p.text,
			RequestedBy:   evidence.User{Name: by.Name, Role: by.Role},
			Reason:        r.Reason,
			Claim:         p.claim,
			Limits:        p.limits,
			Before:        places(d.status),
			After:         places(after),
			Steps:         d.steps,
			Stops:         d.stops,
			Outcome:       outcome,
			OutcomeReason: reason,
		},
	})
	if err != nil {
		return fmt.Errorf("the drill has ended without a verdict, because its record could not be written: %w", err)
	}
	text := "the drill " + rec.Conclusion()
	if rec.Verdict == evidence.NotMeasured {
		text = "the drill did not pass: " + rec.VerdictReason
	}
	send(api.Progress{
		AtMs:    time.Now().UnixMilli(),
		Phase:   "finished",
		Text:    text,
		Outcome: string(rec.Verdict),
		Record:  rec.ID,
		Final:   true,
	})
	return nil
}

// learnTime is the time allowed for the hosts to learn the frame interval of a guest that has just booted.
const learnTime = 2 * time.Second

// checkMeasurable warns the user of each guest whose blackout no host can measure now.
func (d *drill) checkMeasurable(ctx context.Context, p plan, phase string) {
	var missing []evidence.Limit
	for end := time.Now().Add(learnTime); ; {
		r := evidence.Record{Limits: p.limits}
		r.Hosts, r.Measured = d.Measurements(ctx, 0, p.guests)
		missing = slices.DeleteFunc(r.Evaluate().Limits, func(l evidence.Limit) bool {
			return l.Metric == evidence.Instances || l.By != ""
		})
		if len(missing) == 0 || time.Now().After(end) || !clock.Pause(ctx, pollInterval) {
			break
		}
	}
	d.unmeasurable = map[string]bool{}
	for _, l := range missing {
		d.unmeasurable[l.Guest] = true
		d.report(phase, "the blackout of guest %s cannot be measured now (%s); without it, the drill cannot pass",
			l.Guest, l.Reason)
	}
}

// ErrLost cancels a drill whose runner could not renew the site-wide drill lock.
var ErrLost = errors.New("this host has lost contact with the cluster; another host will finish the drill")

func lost(held context.Context) bool { return errors.Is(context.Cause(held), ErrLost) }

// execute runs the planned drill, restores the site, and returns the outcome with its reason.
func (d *drill) execute(held context.Context, p plan) (outcome, reason string) {
	outcome = evidence.OutcomeCompleted
	if err := p.run(held, d); err != nil {
		outcome, reason = "aborted", api.ErrorText(err)
		d.step("aborted: %v", err)
	}
	if lost(held) {
		d.step("%v", ErrLost)
		return "aborted", ErrLost.Error()
	}
	if err := p.restore(held, d); err != nil {
		if reason != "" {
			reason += "; "
		}
		outcome, reason = "aborted", reason+"not restored: "+api.ErrorText(err)
		d.step("not restored: %v", err)
	}
	return outcome, reason
}

// settleTime is the wait after the last step, because a guest is slower for a while after a move.
const settleTime = 2 * time.Second

func (d *drill) plan(ctx context.Context) (plan, error) {
	planOf, known := kinds[d.request.Kind]
	if !known {
		return plan{}, api.Refusef("malformed",
			"no drill is called %.40q: the kinds are move, link, failover, power and hang", d.request.Kind)
	}
	if len(d.request.Reason) > evidence.MaxNote { // refuse now; otherwise writing the record would fail after the drill
		return plan{}, api.Refusef("malformed", "the reason (--reason) has %d bytes, but at most %d are allowed",
			len(d.request.Reason), evidence.MaxNote)
	}
	// Check the guests' redundant partners first, because that refusal is more specific: it names the partner.
	note, forced, err := d.Check(ctx, d.by, d.request)
	if err != nil {
		return plan{}, err
	}
	d.forced = forced
	if err := d.requireRedundancy(ctx); err != nil {
		return plan{}, err
	}
	p, err := planOf(ctx, d)
	p.text += note
	if err != nil {
		return p, err
	}
	if len(p.down) > 0 {
		return p, d.by.Require(api.EffectUnprotect, "a drill that stops guests ("+strings.Join(p.down, ", ")+")")
	}
	return p, nil
}

// Status returns the site's status, with its redundancy evaluated for this particular drill.
func (d *drill) Status(ctx context.Context) (api.Status, error) {
	s, err := d.Site.Status(ctx)
	if d.forced {
		s.Redundancy = s.ForcedRedundancy()
	}
	return s, err
}

// ReconnectTimeout is the time allowed for a host that has just returned to become reachable on every LAN.
const ReconnectTimeout = 4 * time.Second

// requireRedundancy updates d.status, and refuses the drill unless the site is fully redundant within ReconnectTimeout.
func (d *drill) requireRedundancy(ctx context.Context) (err error) {
	for end := time.Now().Add(ReconnectTimeout); ; {
		if d.status, err = d.Status(ctx); err != nil {
			return err
		}
		// Check and Hold already verify the guests' redundant partners
		redundancy := d.status.Redundancy.IgnoringPartners()
		if redundancy.Redundant {
			return nil
		}
		if time.Now().After(end) || !clock.Pause(ctx, pollInterval) {
			return api.Refusef("not-redundant", "cannot run a drill while the site is not fully redundant: %s",
				redundancy.Missing())
		}
	}
}

func (d *drill) report(phase, format string, args ...any) {
	d.onLine(api.Progress{AtMs: time.Now().UnixMilli(), Phase: phase, Text: fmt.Sprintf(format, args...)})
}

// step reports a step of the drill to the user and adds it to the record.
func (d *drill) step(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	d.steps = append(d.steps, evidence.Step{AtMs: time.Now().UnixMilli(), Text: text})
	d.report("step", "%s", text)
}
