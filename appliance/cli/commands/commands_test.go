package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/appliance/cli/output"
)

// enterLine runs a command against f and returns its standard output, standard error and exit status.
func enterLine(f *apitest.Daemon, words ...string) (out, errs string, status int) {
	var o, e bytes.Buffer
	clock := time.Unix(0, 0)
	now := func() time.Time { clock = clock.Add(100 * time.Millisecond); return clock }
	v := &Runner{
		Screen: &output.Screen{Out: &o, Now: now},
		Prefix: "bumpless ",
		Open:   func() (api.Conn, error) { return f.Conn(), nil },
	}
	status = v.Execute(context.Background(), v.Root("test"), words, &output.Screen{Out: &e, Now: now})
	return o.String(), e.String(), status
}

func TestALineBecomesARequest(t *testing.T) {
	for _, c := range []struct{ line, want string }{
		{"status", `status {}`},
		{"guest list", `status {}`},
		{"guest move main1 host-b --no-wait", `move {"guest":"main1","to":"host-b"}`},
		{"guest move --no-wait main1 --reason fans host-b --force",
			`move {"guest":"main1","to":"host-b","reason":"fans","force":true}`},
		{"guest move main1 host-b --dry-run", `move {"guest":"main1","to":"host-b","dry_run":true}`},
		{"host drain host-a --no-wait", `drain {"host":"host-a"}`},
		{"host drain host-a --dry-run --reason=fans", `drain {"host":"host-a","reason":"fans","dry_run":true}`},
		{"host drain host-a --force --no-wait", `drain {"host":"host-a","force":true}`},
		{"host drain host-a --prepare --no-wait", `host/prepare-drain {"host":"host-a"}`},
		{"host resume host-a", `resume {"host":"host-a"}`},
		{"host resume host-a --dry-run", `resume {"host":"host-a","dry_run":true}`},
		{"site recover --absent host-b,witness", `cluster/recover {"absent":["host-b","witness"]}`},
		{"host remove witness --reason repair --dry-run",
			`host/remove {"host":"witness","reason":"repair","dry_run":true}`},
		{"guest show", `streams {}`},
		{"alarm list --all", `alarms {"all":true}`},
		{"alarm ack --all", `alarm/acknowledge {"all":true}`},
		{"alarm ack guest.restarted main1 --dry-run",
			`alarm/acknowledge {"id":"guest.restarted","subject":"main1","dry_run":true}`},
		{"alarm shelve lan.lost --for 2s --reason switch",
			`alarm/shelve {"id":"lan.lost","for_ms":2000,"reason":"switch"}`},
		{"alarm unshelve lan.lost", `alarm/unshelve {"id":"lan.lost"}`},
		{"balance --dry-run", `advise {}`},
		{"guest show main1", `streams {"guest":"main1"}`},
		{"history", `events {}`},
		{"history --after 3", `events {"after":3}`},
	} {
		f := &apitest.Daemon{}
		if _, errs, status := enterLine(f, strings.Fields(c.line)...); status != Done || f.Last() != c.want {
			t.Errorf("%q = %d %q, asked %q; want %q", c.line, status, errs, f.Last(), c.want)
		}
	}
}

func TestADryRunIsNotFollowed(t *testing.T) {
	for _, line := range []string{"guest move main1 host-b --dry-run", "host drain host-a --dry-run",
		"host resume host-a"} {
		f := &apitest.Daemon{Plays: apitest.Drained()}
		enterLine(f, strings.Fields(line)...)
		for _, asked := range f.Asked {
			if strings.HasPrefix(asked, "progress") {
				t.Errorf("%q asked %q", line, asked)
			}
		}
	}
}

func TestUsageErrorsShowCorrectUsage(t *testing.T) {
	for _, c := range []struct{ line, want string }{
		{"host drian host-a", `no command "drian"; did you mean drain?`},
		{"drain witness", "did you mean `bumpless host drain`?"},
		{"frobnicate", "there are alarm, "},
		{"guest move", "GUEST is missing; run `bumpless guest move GUEST HOST`, GUEST is one of: main1, main2"},
		{"guest move main1", "HOST is one of: host-a, host-b\n"},
		{"host drain", "HOST is one of: host-a, host-b, witness"},
		{"host drain host-a --prepare --force", "takes no --force"},
		{"host resume", "HOST is missing"},
		{"alarm ack", "ID is missing"},
		{"alarm ack x --all", "not both"},
		{"alarm shelve x --for 1h", "pass a time limit and a reason"},
		{"host remove", "run `bumpless host remove HOST`, HOST is one of: host-a"},
		{"host forget", `no command "forget"; there are accept, `},
		{"guest move main1 host-b host-c", `unexpected arguments ["host-c"]`},
		{"status now", `status takes no argument, got ["now"]`},
		{"guest move --fast main1 host-b", "unknown flag: --fast; see `bumpless help guest move`"},
		{"history --after yesterday",
			`invalid argument "yesterday" for "--after" flag: want a whole number of 0 or more; see ` +
				"`bumpless help history`\n"},
		{"status --json=perhaps", `for "--json" flag: want true or false; see`},
		{"--foo", "unknown flag: --foo; see `bumpless help`\n"},
		{"help nonsense", `no command "nonsense"`},
	} {
		f := &apitest.Daemon{}
		out, errs, status := enterLine(f, strings.Fields(c.line)...)
		if status != Misused || !strings.Contains(errs, c.want) || out != "" {
			t.Errorf("%q = %d, %q, %q; want 2 and %q", c.line, status, out, errs, c.want)
		}
		if last := f.Last(); last != "" && last != "status {}" {
			t.Errorf("%q asked %q; want no request that changes the site", c.line, last)
		}
	}
}

// A word that looks like a flag is never accepted as another flag's value.
func TestAFlagIsNeverAValue(t *testing.T) {
	const isFlag = "is a flag, not a value"
	for _, c := range []struct{ line, want string }{
		{"host drain host-a --reason --dry-run --no-wait",
			`invalid argument "--dry-run" for "--reason" flag: --dry-run ` + isFlag + "; " +
				"see `bumpless help host drain`"},
		{"host drain host-a --reason=--dry-run", isFlag},
		{"host drain host-a --reason -n", isFlag},
		{"host drain host-a --reason –-dry-run", isFlag},
		{"host drain host-a --reason —dry-run", isFlag},
		{"guest move main1 host-b --reason --dry-run", isFlag},
		{"host resume host-a --reason --dry-run", isFlag},
		{"alarm test --for 2d", `"--for" flag: want a duration such as 90s, 30m or 48h;`},
		{"history --after --follow", "want a whole number of 0 or more"},
		{"host drain host-a --dry-run --dry-run=false", `"--dry-run" flag: the flag is already set to true`},
		{"host drain host-a --reason fans --reason disk", `"--reason" flag: the flag is already set to fans`},
		{"host drain host-a --dry-run false", `unexpected arguments ["false"]`},
		{"host drain host-a --dry-run=maybe", "want true or false"},
		{"host drain -- host-a --dry-run", `unexpected arguments ["--dry-run"]`},
		{"host drain host-a –-dry-run", `unexpected arguments`},
	} {
		f := &apitest.Daemon{}
		_, errs, status := enterLine(f, strings.Fields(c.line)...)
		if status != Misused || !strings.Contains(errs, c.want) || f.Last() != "" {
			t.Errorf("%q = %d, %q, asked %q; want 2, %q and nothing asked", c.line, status, errs, f.Last(), c.want)
		}
	}
	for _, reason := range []string{"--dry-run was fine", "-5 degrees", "-", ""} {
		f := &apitest.Daemon{}
		if _, errs, status := enterLine(f, "host", "resume", "host-a", "--reason", reason, "--json",
			"--json"); status != Done {
			t.Errorf("reason %q = %d, %q; want it accepted", reason, status, errs)
		}
	}
}

func TestMoveReportsMissingFrame(t *testing.T) {
	for want, frame := range map[string]api.FirstFrame{
		"NO FRAME on the station bus within 5000 ms: see `status` on host-b": {AfterMs: 5000},
		"silent on the station bus, as before the move":                      {AfterMs: 5000, IdleBefore: true},
	} {
		f := &apitest.Daemon{Plays: apitest.EndedMove("moved", "", apitest.MovedResult)}
		f.Plays[0].FirstFrame = &frame
		if out, errs, _ := enterLine(f, "guest", "move", "main1", "host-b"); !strings.Contains(out, want) {
			t.Errorf("guest move main1 host-b = %s%s; want %q", out, errs, want)
		}
	}
}

func TestExitStatus(t *testing.T) {
	failed := apitest.Drained()
	failed[len(failed)-1] = api.Progress{
		From:    "host-a",
		Phase:   "draining",
		Outcome: "refused",
		Text:    "guest main2 stays",
		Final:   true,
	}
	rolledBack := apitest.RefusedMove()
	rolledBack[0].Outcome = "rolled-back"
	for _, c := range []struct {
		what, line string
		f          *apitest.Daemon
		want       int
	}{
		{"refused request", "host drain host-a",
			&apitest.Daemon{Refuse: &api.Refusal{Code: "permission-denied", Text: "needs OPERATOR"}}, Refused},
		{"daemon gone", "host drain host-a", &apitest.Daemon{Refuse: errors.New("connection refused")}, Failed},
		{"drained", "host drain host-a", &apitest.Daemon{Plays: apitest.Drained()}, Done},
		{"prepared", "host drain host-a --prepare",
			&apitest.Daemon{Plays: []api.Progress{{Phase: api.PhasePrepared, Final: true}}}, Done},
		{"drain that cannot go on", "host drain host-a", &apitest.Daemon{Plays: failed}, Refused},
		{"drain that would not end", "host drain host-a --dry-run", &apitest.Daemon{Stays: 1}, Refused},
		{"drain that would end", "host drain host-a --dry-run", &apitest.Daemon{}, Done},
		{"drain without waiting", "host drain host-a --no-wait", &apitest.Daemon{Stays: 1}, Done},
		{"move refused by its migrator", "guest move main1 host-b", &apitest.Daemon{Plays: apitest.RefusedMove()},
			Refused},
		{"move rolled back", "guest move main1 host-b", &apitest.Daemon{Plays: rolledBack}, Failed},
		{"progress cut off", "guest move main1 host-b", &apitest.Daemon{}, Failed},
	} {
		for _, json := range []string{"", " --json"} {
			c.f.Asked = nil
			if out, errs, status := enterLine(c.f, strings.Fields(c.line+json)...); status != c.want {
				t.Errorf("%s: %q = %d (%s %s); want %d", c.what, c.line+json, status, out, errs, c.want)
			}
		}
	}
}

func TestTextOutputMatchesGolden(t *testing.T) {
	for _, c := range []struct {
		name, line string
		f          *apitest.Daemon
	}{
		{"status.txt", "status", &apitest.Daemon{}},
		{"guests.txt", "guest list", &apitest.Daemon{}},
		{"events.txt", "history", &apitest.Daemon{}},
		{"drain.txt", "host drain host-a", &apitest.Daemon{Plays: apitest.Drained()}},
		{"refused.txt", "guest move main1 host-b", &apitest.Daemon{Plays: apitest.RefusedMove()}},
		{"refused-figures.txt", "guest move main1 host-b",
			&apitest.Daemon{
				Plays: apitest.EndedMove("refused", "needs 1.4x the link",
					`{"budget_ms":300,"total_s":2.25,"link_bytes":12300000}`),
			}},
		{"rolled-back.txt", "guest move main1 host-b",
			&apitest.Daemon{Plays: apitest.EndedMove("rolled-back", "the deadline passed while memory was being sent",
				`{"budget_ms":300,"estimate_ms":80,"stop_ms":271,"total_s":2.25,"link_bytes":12300000,"parts":{"tail_ms":20}}`)}},
		{"digests-differ.txt", "guest move main1 host-b",
			&apitest.Daemon{
				Plays: apitest.EndedMove("rolled-back",
					"the digests differ: the destination's memory is not the source's",
					`{"budget_ms":300,"estimate_ms":80,"stop_ms":90,"total_s":2.25,"link_bytes":12300000,"parts":{"ready_ms":80}}`),
			}},
		{"help.txt", "help", &apitest.Daemon{}},
		{"help-move.txt", "help guest move", &apitest.Daemon{}},
		{"help-refusals.txt", "help refusals", &apitest.Daemon{}},
	} {
		out, errs, _ := enterLine(c.f, strings.Fields(c.line)...)
		apitest.Golden(t, c.name, out+errs)
	}
}

func TestJSONIsStable(t *testing.T) {
	var all strings.Builder
	for _, c := range []struct {
		line string
		f    *apitest.Daemon
	}{
		{"status", &apitest.Daemon{}},
		{"guest list", &apitest.Daemon{}},
		{"guest show", &apitest.Daemon{}},
		{"balance --dry-run", &apitest.Daemon{}},
		{"history", &apitest.Daemon{}},
		{"guest move main1 host-b --no-wait", &apitest.Daemon{}},
		{"host drain host-a --dry-run", &apitest.Daemon{}},
		{"host resume host-a", &apitest.Daemon{}},
		{"host drain host-a", &apitest.Daemon{Plays: apitest.Drained()}},
		{"guest move main1 host-b", &apitest.Daemon{Plays: apitest.RefusedMove()}},
		{"guest move main1 host-b",
			&apitest.Daemon{Refuse: &api.Refusal{Code: "insufficient-resources", Text: "host-b has 12 MiB"}}},
		{"help exit", &apitest.Daemon{}},
		{"guest move main1 host-b --fast", &apitest.Daemon{}},
		{"drian", &apitest.Daemon{}},
		{"status", &apitest.Daemon{Refuse: errors.New("no answer")}},
	} {
		out, errs, _ := enterLine(c.f, strings.Fields(c.line+" --json")...)
		if errs != "" {
			t.Errorf("%q --json wrote to standard error: %q", c.line, errs)
		}
		for line := range strings.Lines(out) {
			var head struct {
				Version int    `json:"version"`
				Command string `json:"command"`
			}
			err := json.Unmarshal([]byte(line), &head)
			if err != nil || head.Version != output.JSONVersion || head.Command == "" {
				t.Errorf("%q --json: line %q = %+v, %v; want one versioned object", c.line, line, head, err)
			}
		}
		all.WriteString("$ " + c.line + " --json\n" + out)
	}
	apitest.Golden(t, "json.txt", all.String())
}

func TestControlCharactersDoNotReachTheTerminal(t *testing.T) {
	out, _, _ := enterLine(&apitest.Daemon{}, "history")
	if strings.ContainsRune(out, 0x1b) {
		t.Errorf("history = %q; want no escape", out)
	}
	if strings.Count(out, "\n") != 1 {
		t.Errorf("history = %q; want one line for one event", out)
	}
}

func TestNamesAreCompletedFromTheDaemon(t *testing.T) {
	for _, c := range []struct{ line, want string }{
		{"guest move ", "main1\nmain2\n"},
		{"guest move main1 ", "host-a\nhost-b\n"},
		{"host drain ", "host-a\nhost-b\nwitness\n"},
		{"guest show m", "main1\nmain2\n"},
	} {
		words := append([]string{"__complete"}, strings.Split(c.line, " ")...)
		out, _, _ := enterLine(&apitest.Daemon{}, words...)
		if !strings.HasPrefix(out, c.want) {
			t.Errorf("complete %q = %q; want %q", c.line, out, c.want)
		}
	}
}
