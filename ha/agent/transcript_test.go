package agent

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

var update = flag.Bool("update", false, "regenerate the transcripts in testdata")

// TestTranscripts replays testdata/*.txt. An unindented line is an input, and the indented lines below it are the
// expected output. Comments start with #. An input is one of:
//
//	log BY COMMAND ARGS        apply a Raft command to the state of site()
//	TIME daemon HOST [fences] [prepare=TIMEOUT]  start a new daemon
//	TIME state                 deliver the current cluster state to the agent
//	TIME tick
//	TIME leads TERM | TIME follows
//	TIME granted ASKED INDEX | TIME denied ASKED
//	TIME asked HOST ASKED [unverified] [boot=ID] [port=MAC ...]
//	TIME observed [GUEST/EPOCH:STATUS[,isolated] ...]   isolated: flagged to run on without a lease
//	TIME flagged GUEST
//	TIME silent GUEST/EPOCH QUIET [booting] [never] [at=TIME]   restarted after 2 s, unless never
//	TIME guest-watchdog GUEST/EPOCH
//	TIME started GUEST/EPOCH [ERROR]
//	TIME listens MOVE ADDRESS
//	TIME asks-to-stop MOVE
//	TIME migration MOVE OUTCOME [committed] [WHY]
//	TIME failed KEY CODE
//	TIME fence HOST on|off ASKED [restore]
//	TIME switched-on HOST
//	TIME confirm-off HOST ASKED
//	TIME health STATE [SOURCE:FINDING ...]
//
// Times are on the daemon's clock. Lease requests are not shown, and pets are shown only when they change.
// `go test ./ha/agent -run Transcripts -update` regenerates the output. Review the diff before you commit it.
func TestTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			b, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got := play(t, string(b))
			if *update {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if got != string(b) {
				t.Errorf("%s: the output differs; got:\n%s", file, got)
			}
		})
	}
}

// player plays one transcript.
type player struct {
	*log
	agent Agent
	out   strings.Builder
	pet   string // the last watchdog line in the output
}

// play runs the scenario in text, and returns it with the agent's actions added. The test's configuration forbids
// running both guests of a redundant pair on one host.
func play(t *testing.T, text string) string {
	p := &player{log: site(t)}
	p.state.Config.KeepApart = true
	for _, line := range strings.Split(strings.TrimRight(text, "\n"), "\n") {
		if strings.HasPrefix(line, " ") {
			continue
		}
		p.out.WriteString(line + "\n")
		if line != "" && !strings.HasPrefix(line, "#") {
			p.line(line)
		}
	}
	return p.out.String()
}

func (p *player) answer(format string, args ...any) {
	fmt.Fprintf(&p.out, "    "+format+"\n", args...)
}

func (p *player) line(line string) {
	words := strings.Fields(line)
	if words[0] == "log" {
		p.command(words[1], words[2], words[3:])
		return
	}
	now := p.duration(words[0])
	if words[1] == "daemon" {
		cfg := Config{Self: words[2], Role: p.state.Hosts[words[2]].Role, Timing: DefaultTiming()}
		for _, w := range words[3:] {
			if d, ok := strings.CutPrefix(w, "prepare="); ok {
				cfg.Timing.PrepareTimeout = p.duration(d)
			}
			cfg.Fences = cfg.Fences || w == "fences"
		}
		p.agent = New(cfg, now)
		p.pet = ""
		return
	}
	next, actions := stepAndPet(p.agent, now, p.event(now, words[1], words[2:]))
	p.agent = next
	for _, a := range actions {
		p.action(a)
	}
}

func (p *player) duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		p.t.Fatalf("%q: %v", text, err)
	}
	return d
}

func (p *player) number(text string) uint64 {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		p.t.Fatalf("%q: %v", text, err)
	}
	return n
}

// instance parses GUEST/EPOCH.
func (p *player) instance(text string) (string, uint64) {
	guest, epoch, _ := strings.Cut(text, "/")
	return guest, p.number(epoch)
}

func (p *player) event(now time.Duration, kind string, args []string) Event {
	rest := func(from int) string { return strings.Join(args[min(from, len(args)):], " ") }
	switch kind {
	case "tick":
		return Tick{}
	case "state":
		return StateChanged{State: p.state}
	case "leads":
		return LeadershipChanged{Leader: true, Term: p.number(args[0])}
	case "follows":
		return LeadershipChanged{}
	case "granted":
		return LeaseReply{AskedAt: p.duration(args[0]), Granted: true, Terms: p.terms(), Index: p.number(args[1])}
	case "denied":
		return LeaseReply{AskedAt: p.duration(args[0]), Why: "no"}
	case "asked":
		return p.leaseRequest(args)
	case "silent":
		e := SilenceObserved{At: now, Quiet: p.duration(args[1]), RestartAfter: 2 * time.Second}
		e.Guest, e.Epoch = p.instance(args[0])
		e.Booting = rest(2) == "booting"
		if rest(2) == "never" {
			e.RestartAfter = 0
		}
		if at, ok := strings.CutPrefix(rest(2), "at="); ok {
			e.At = p.duration(at)
		}
		return e
	case "guest-watchdog":
		guest, epoch := p.instance(args[0])
		return GuestWatchdogExpired{Guest: guest, Epoch: epoch}
	case "flagged":
		return IsolationSet{Guest: args[0]}
	case "observed":
		return GuestsObserved{Asked: now, Instances: p.instances(args)}
	case "started":
		guest, epoch := p.instance(args[0])
		return GuestStarted{Guest: guest, Epoch: epoch, Err: rest(1)}
	case "listens":
		return IncomingReady{Move: args[0], Addresses: args[1:]}
	case "asks-to-stop":
		return MoveAsksToStop{Move: args[0]}
	case "migration":
		r := MoveResult{
			Move:      args[0],
			Outcome:   plan.Outcome(args[1]),
			Committed: len(args) > 2 && args[2] == "committed",
		}
		r.Why = strings.TrimPrefix(strings.TrimPrefix(rest(2), "committed"), " ")
		return r
	case "failed":
		return ProposalFailed{Key: args[0], Code: replicated.Code(args[1])}
	case "fence":
		return FenceResult{
			Host:    args[0],
			Off:     args[1] == "off",
			AskedAt: p.duration(args[2]),
			Restore: rest(3) == "restore",
			Detail:  "outlet reads " + args[1],
			Survey:  streamsStopped,
		}
	case "switched-on":
		return SwitchedOn{Host: args[0]}
	case "health":
		return HealthObserved{health(args)}
	case "confirm-off":
		return OffConfirmed{Host: args[0], AskedAt: p.duration(args[1]), Detail: "alice (ENGINEER)", Survey: streamsStopped}
	}
	p.t.Fatalf("no event is called %q", kind)
	return nil
}

// health parses STATE [SOURCE:FINDING ...]. All findings get that state.
func health(args []string) plan.Health {
	h := plan.Health{State: plan.HealthState(args[0])}
	for _, a := range args[1:] {
		source, text, _ := strings.Cut(a, ":")
		h.Findings = append(h.Findings, plan.Finding{Source: source, State: h.State, Text: text})
	}
	return h
}

func (p *player) leaseRequest(args []string) Event {
	e := LeaseRequested{Host: args[0], AskedAt: p.duration(args[1]), Verified: true, Index: p.state.Index}
	for _, a := range args[2:] {
		switch what, value, _ := strings.Cut(a, "="); what {
		case "unverified":
			e.Verified = false
		case "boot":
			e.Sender.Boot = value
		case "port":
			e.Hardware = append(e.Hardware, value)
		default:
			p.t.Fatalf("unknown argument %q in a lease request", a)
		}
	}
	return e
}

func (p *player) instances(args []string) (list []Observed) {
	for _, a := range args {
		id, status, _ := strings.Cut(a, ":")
		status, isolated := strings.CutSuffix(status, ",isolated")
		guest, epoch := p.instance(id)
		list = append(list, Observed{
			Guest:        guest,
			Epoch:        epoch,
			Status:       Status(status),
			PID:          1,
			RunsIsolated: isolated,
		})
	}
	return list
}

// command parses and applies a Raft command, and prints its result.
func (p *player) command(by, kind string, args []string) {
	requester := asHost(by)
	if by == operator.Name {
		requester = operator
	}
	arg := func(i int) string { return append(args, "", "", "")[i] }
	var c replicated.Command
	switch kind {
	case "assign": // GUEST HOST
		c.Assign = &replicated.Assign{Guest: arg(0), To: arg(1), Epoch: p.state.Guests[arg(0)].Epoch}
	case "move": // GUEST HOST [CAUSE]
		epoch := p.state.Guests[arg(0)].Epoch
		c.BeginMove = &replicated.BeginMove{
			ID:    replicated.MoveID(arg(0), epoch+1),
			Guest: arg(0),
			To:    arg(1),
			Epoch: epoch,
			Cause: plan.Cause(arg(2)),
		}
	case "ready": // MOVE ADDRESS
		c.DestinationReady = &replicated.DestinationReady{ID: arg(0), Addresses: args[1:]}
	case "finish": // MOVE OUTCOME
		c.FinishMove = &replicated.FinishMove{ID: arg(0), Outcome: plan.Outcome(arg(1))}
	case "fault": // GUEST: the fault that the agent has noted
		c.ReportFault = &replicated.ReportFault{Guest: arg(0), Fault: p.agent.Faults()[arg(0)].Fault}
	case "doubt": // MOVE
		c.MoveInDoubt = &replicated.MoveInDoubt{ID: arg(0)}
	case "stopped": // HOST GUEST/EPOCH
		guest, epoch := p.instance(arg(1))
		c.ReportStopped = &replicated.ReportStopped{Host: arg(0), Guest: guest, Epoch: epoch}
	case "unfit": // GUEST/EPOCH
		guest, epoch := p.instance(arg(0))
		c.ReportStopped = &replicated.ReportStopped{Host: by, Guest: guest, Epoch: epoch, StartFailed: true}
	case "gone": // HOST GUEST/EPOCH
		guest, epoch := p.instance(arg(1))
		c.HostGone = &replicated.HostGone{
			Host:      arg(0),
			Proof:     replicated.DelayElapsed,
			Instances: map[string]uint64{guest: epoch},
		}
	case "fenced": // HOST GUEST/EPOCH
		guest, epoch := p.instance(arg(1))
		c.HostGone = &replicated.HostGone{
			Host:      arg(0),
			Proof:     replicated.FencedOff,
			Instances: map[string]uint64{guest: epoch},
		}
	case "failover": // GUEST POLICY
		spec := p.state.Guests[arg(0)].GuestSpec
		spec.Failover = plan.Failover(arg(1))
		c.SetConfig = p.defining(spec, spec.Name)
	case "device": // GUEST: it has a device of its host
		spec := p.state.Guests[arg(0)].GuestSpec
		spec.HostDevice = true
		c.SetConfig = p.defining(spec, spec.Name)
	case "memory": // HOST MIB
		c.AddHost = &replicated.AddHost{HostSpec: server(arg(0), int(p.number(arg(1))))}
	case "accepts": // GUEST INDEX
		c.AcceptPolicy = &replicated.AcceptPolicy{Host: by, Guest: arg(0), Index: p.number(arg(1))}
	case "boot": // HOST BOOT [PORT ...]
		c.AdmitBoot = &replicated.AdmitBoot{
			Host:      arg(0),
			Boot:      arg(1),
			Hardware:  args[min(2, len(args)):],
			PrevIndex: p.state.Hosts[arg(0)].BootIndex,
		}
	case "on", "off", "restart": // GUEST [GRACE]
		c.SetPower = &replicated.SetPower{Guest: arg(0), To: replicated.Power(kind)}
		if len(args) > 1 {
			c.SetPower.GraceMs = int(p.duration(arg(1)).Milliseconds())
		}
	case "health": // STATE [SOURCE:FINDING ...]
		c.ReportHealth = &replicated.ReportHealth{Host: by, Health: health(args)}
	case "drain", "resume": // HOST
		c.SetMaintenance = &replicated.SetMaintenance{Host: arg(0), On: kind == "drain"}
	default:
		p.t.Fatalf("no command is called %q", kind)
	}
	if r := p.try(requester, c); !r.OK() {
		p.answer("= %d refused, %s: %s", r.Index, r.Code, r.Text)
	} else {
		p.answer("= %d", r.Index)
	}
}

func (p *player) action(a Action) {
	switch a := a.(type) {
	case AskLease:
	case Permit:
		if a.Until > 0 {
			p.petting(fmt.Sprintf("permit until %v, kill at %v", a.Until, a.KillAt))
		}
	case GrantLease:
		p.answer("grant %s the lease asked for at %v, index %d", a.Host, a.AskedAt, a.Index)
	case RefuseLease:
		p.answer("refuse %s the lease asked for at %v: %s", a.Host, a.AskedAt, a.Why)
	case StartGuest:
		p.answer("start %s/%d, not after %v", a.Guest, a.Epoch, a.NotAfter)
	case KillGuest:
		p.answer("kill %s/%d: %s", a.Guest, a.Epoch, a.Why)
	case ShutDownGuest:
		p.answer("ask %s/%d to shut down", a.Guest, a.Epoch)
	case StoreClaim:
		p.answer("claim %s/%d: %s", a.Claim.Guest, a.Claim.Epoch, cmp.Or(a.Claim.Policy, "withdrawn"))
	case StartAlone:
		p.answer("start %s/%d without a quorum", a.Claim.Guest, a.Claim.Epoch)
	case SetIsolation:
		p.answer("flag %s/%d: runs on without a lease: %v", a.Guest, a.Epoch, a.Run)
	case PrepareIncoming:
		p.answer("prepare incoming %s/%d for move %s, not after %v", a.Move.Guest, a.Move.Epoch, a.Move.ID, a.NotAfter)
	case ExpectMove:
		p.answer("expect move %s of %s/%d", a.Move.ID, a.Move.Guest, a.Epoch)
	case RunMove:
		p.answer("run move %s of %s/%d to %v", a.Move.ID, a.Move.Guest, a.Epoch, a.Move.Addresses)
	case AllowStop:
		p.answer("allow move %s to stop the guest", a.Move)
	case AbortMove:
		p.answer("abort move %s: %s", a.Move, a.Why)
	case ResumeSource:
		p.answer("continue %s/%d after move %s, not after %v", a.Guest, a.Epoch, cmp.Or(a.Move, "(none)"), a.NotAfter)
	case Propose:
		local := ""
		if a.LocalOnly {
			local = " (own log only)"
		}
		p.answer("propose %s%s: %s", a.ProposalKey, local, summarize(a.Command))
	case ReadPower:
		p.answer("read the power of %s, asked at %v", a.Host, a.AskedAt)
	case Fence:
		p.answer("switch %s off, asked at %v", a.Host, a.AskedAt)
	case SwitchOn:
		p.answer("switch %s on", a.Host)
	}
}

func (p *player) petting(text string) {
	if text != p.pet {
		p.pet = text
		p.answer("%s", text)
	}
}

// summarize returns a short description of a command.
func summarize(c replicated.Command) string {
	switch {
	case c.Assign != nil:
		return fmt.Sprintf("%s to %s: %s", c.Assign.Guest, c.Assign.To, c.Assign.Reason)
	case c.BeginMove != nil:
		return fmt.Sprintf("%s to %s: %s", c.BeginMove.Guest, c.BeginMove.To, c.BeginMove.Reason)
	case c.DestinationReady != nil:
		return fmt.Sprint(c.DestinationReady.Addresses)
	case c.FinishMove != nil:
		return fmt.Sprintf("%s: %s", c.FinishMove.Outcome, c.FinishMove.Reason)
	case c.MoveInDoubt != nil:
		return c.MoveInDoubt.Reason
	case c.ReportStopped != nil:
		return fmt.Sprintf("no %s/%d on %s: %s",
			c.ReportStopped.Guest, c.ReportStopped.Epoch, c.ReportStopped.Host, c.ReportStopped.Reason)
	case c.HostGone != nil:
		return fmt.Sprintf("%s %v in term %d: %s", c.HostGone.Proof, c.HostGone.Instances, c.Term, c.HostGone.Detail)
	case c.AcceptPolicy != nil:
		return fmt.Sprintf("accept the policy of %s as of index %d", c.AcceptPolicy.Guest, c.AcceptPolicy.Index)
	case c.ReportFault != nil:
		return strings.TrimSpace(string(c.ReportFault.Kind) + " " + c.ReportFault.Detail)
	case c.ReportHealth != nil:
		return c.ReportHealth.Health.String()
	case c.AdmitBoot != nil:
		return fmt.Sprintf("boot %s in term %d", c.AdmitBoot.Boot, c.Term)
	}
	return "?"
}
