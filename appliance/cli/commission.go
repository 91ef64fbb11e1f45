package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/evidence"
	"bumpless/appliance/flows/commission"
)

// commissioning is one run of `bumpless site commission`.
type commissioning struct {
	*localCommands
	commission.Commissioner
	target      *target
	yes, dryRun bool
	page        string
	printErr    error
}

func (v *localCommands) commissionCommand(t *target) *cobra.Command {
	m := &commissioning{localCommands: v, target: t}
	c := &cobra.Command{
		Use:   "commission",
		Short: "check all hosts, run the drills, and write a signed acceptance report",
		Args:  commands.NoArgs,
		Long: "It shows the drills that the site allows before it runs them. No drill leaves a bay without protection.\n" +
			"Drills that stop a guest or a server need your confirmation, and are skipped without it.\n" +
			"The exit status is 0 only if the report's verdict is passed. If the command is interrupted, repeat it.",
		Example: "  bumpless site commission --dry-run\n  bumpless site commission --yes --skip hang,power:host-a",
		RunE: func(c *cobra.Command, _ []string) error {
			return cmp.Or(m.run(c.Context()), m.printErr)
		},
	}
	f := c.Flags()
	f.BoolVar(&m.yes, "yes", false, "also run the drills that stop a guest or a server, without a question")
	f.BoolVar(&m.dryRun, "dry-run", false, "check the hosts and show the drills, but change nothing")
	f.StringSliceVar(&m.Only, "only", nil, "run only these drills: `KIND[:TARGET],...`")
	f.StringSliceVar(&m.Skip, "skip", nil, "leave these drills out: `KIND[:TARGET],...`")
	f.StringVar(&m.page, "out", "",
		"save the report in this `file`, and the signed records next to it; default acceptance-ID.html")
	f.StringVar(&m.Reason, "reason", "", "a `text` for the records, such as the number of a work permit")
	f.DurationVar(&m.Wait, "wait", commission.DefaultWait,
		"longest `time` to wait for a guest to boot or for a replica; a longer time also extends the other waits")
	return commands.Needs(api.WriteAcceptance.Route, c)
}

func (m *commissioning) run(ctx context.Context) (err error) {
	if m.Conn, err = m.Open(); err != nil {
		return err
	}
	m.At = func(host string) (api.Conn, error) { return m.target.at(host) }
	m.OnStep, m.OnDoctor = output.NewFollower(m.Screen, m.JSON).Update, m.showFindings
	if err := m.checkBeforeDrills(ctx); err != nil {
		return err
	}
	plan, err := m.Plan(ctx)
	if err != nil {
		return err
	}
	asks := !m.yes && !m.dryRun && slices.ContainsFunc(plan, commission.Drill.Disruptive)
	if asks && (m.Ask == nil || m.JSON) {
		plan.SkipDisruptive("it stops a guest or a server, and --yes was not passed")
		asks = false
	}
	if err := m.Answer("plan", plan, func() { m.showPlan(plan) }); err != nil || m.dryRun {
		return err
	}
	if asks {
		answer, err := m.Ask(ctx, "Also run the drills that stop a guest or a server? Ctrl-C runs no drill. [y/N] ")
		if err != nil {
			return err
		}
		if !slices.Contains([]string{"y", "yes"}, strings.ToLower(answer)) {
			plan.SkipDisruptive("it stops a guest or a server, and the user has declined that")
		}
	}
	id, records, err := m.Run(ctx, plan)
	if err != nil {
		return err
	}
	return m.conclude(id, records)
}

// checkBeforeDrills finds the errors that would otherwise appear only after the last drill.
func (m *commissioning) checkBeforeDrills(ctx context.Context) error {
	if len(m.Reason) > evidence.MaxNote {
		return commands.Misuse("site commission: --reason has more than %d bytes", evidence.MaxNote)
	}
	if m.page != "" && filepath.Ext(m.page) != ".html" {
		return commands.Misuse("site commission: --out %s: the name must end in .html", m.page)
	}
	if m.dryRun {
		return nil
	}
	if err := m.Call(ctx, func(ctx context.Context, conn api.Conn) error {
		user, err := api.Identify.Call(ctx, conn, api.Nothing{})
		return cmp.Or(err, api.WriteAcceptance.Allow(user))
	}); err != nil {
		return err
	}
	if _, err := evidence.Authority(m.target.caFile()); err != nil {
		return fmt.Errorf("the report could not be verified; pass --ca FILE: %w", err)
	}
	probe, err := os.CreateTemp(filepath.Dir(m.page), ".acceptance")
	if err != nil {
		return commands.Misuse("site commission: the report could not be saved; pass --out FILE: %v", err)
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}

func (m *commissioning) show(kind string, value any, print func()) {
	m.printErr = cmp.Or(m.printErr, m.Answer(kind, value, print))
}

func (m *commissioning) showFindings(r api.DoctorReport) {
	m.show("report", r, func() {
		printFindings(m.Screen, r, api.SeverityOK)
		m.Screen.Printf("\n")
	})
}

func (m *commissioning) showPlan(plan commission.Plan) {
	var total time.Duration
	count := 0
	for _, d := range plan {
		if !d.Runs() {
			m.Screen.Printf("%-24s not run: %s\n", d.Name(), d.Skipped+d.Prevented)
		}
	}
	m.Screen.Printf("\n")
	for _, d := range plan {
		if !d.Runs() {
			continue
		}
		took := time.Duration(d.Preview.EstimateS) * time.Second
		total, count = total+took, count+1
		m.Screen.Printf("%-24s about %v: %s\n", d.Name(), took, d.Preview.Text)
		if down := d.Preview.Down; len(down) > 0 {
			m.Screen.Printf("%-24s STOPS %s until it has booted again; its partner protects the bay meanwhile\n", "",
				strings.Join(down, " and "))
		}
		for _, line := range d.Details {
			if m.dryRun && line != d.Preview.Text {
				m.Screen.Printf("%-24s %s\n", "", line)
			}
		}
	}
	m.Screen.Printf("%s, about %v in all\n", api.Count(count, "drill"), total)
}

// acceptance is the result of `bumpless site commission`.
type acceptance struct {
	Record   string           `json:"record"`
	Verdict  evidence.Verdict `json:"verdict"`
	Reason   string           `json:"reason,omitempty"`
	SignedBy []string         `json:"signed_by"`
	// Sound is false if `history verify` rejects the records.
	Sound   bool   `json:"sound"`
	Page    string `json:"page"`
	Records string `json:"records"`
}

// conclude verifies and saves the records, and shows the verdict.
func (m *commissioning) conclude(id string, records []evidence.Envelope) error {
	report, err := m.verifyRecords(m.target, records, m.target.caFile(), "")
	if err != nil {
		return err
	}
	i := slices.IndexFunc(report.Records, func(c evidence.Checked) bool { return c.ID == id && c.Acceptance != nil })
	if i < 0 {
		return fmt.Errorf("the daemon has not returned the report: see `%shistory records`", m.Prefix)
	}
	r := report.Records[i]
	a := acceptance{
		Record: id, Verdict: r.Verdict, Reason: r.VerdictReason, SignedBy: r.SignedBy, Sound: report.Sound(),
		Page: cmp.Or(m.page, "acceptance-"+id+".html"),
	}
	a.Records = strings.TrimSuffix(a.Page, ".html") + ".jsonl"
	if err := errors.Join(writeRecords(a.Records, records), writePage(a.Page, report, m.target.caFile())); err != nil {
		return fmt.Errorf("%w; the site keeps the report: `%shistory export %s`", err, m.Prefix, id)
	}
	m.show("acceptance", a, func() {
		m.Screen.Printf("\n")
		for _, c := range r.Acceptance.Checks {
			if c.Result == evidence.CheckFailed || c.Result == evidence.CheckNotMeasured {
				m.Screen.Printf("%s: %s\n", c.Result, c)
			}
		}
		if !slices.ContainsFunc(r.Acceptance.Checks, func(c evidence.Check) bool { return c.Record != "" }) {
			m.Screen.Printf("no drill has run\n")
		}
		m.Screen.Printf("acceptance of site %s: %s (%s)\n", r.Site, strings.ToUpper(r.Verdict.String()), r.Acceptance.Tally())
		m.Screen.Printf("record %s, signed by %s\nreport: %s\nsigned records: %s\n", id,
			strings.Join(r.SignedBy, " and "), a.Page, a.Records)
		if !a.Sound {
			m.Screen.Printf("NOT SOUND: see `%shistory verify %s`\n", m.Prefix, a.Records)
		}
	})
	if a.Verdict != evidence.Passed || !a.Sound {
		return &commands.Ended{Status: commands.Failed}
	}
	return nil
}

// writeRecords saves records in the format of `history export`.
func writeRecords(path string, records []evidence.Envelope) error {
	var text bytes.Buffer
	for _, e := range records {
		if err := json.NewEncoder(&text).Encode(e); err != nil {
			return err
		}
	}
	return os.WriteFile(path, text.Bytes(), 0o644)
}
