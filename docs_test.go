package bumpless

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/cli"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/doctor"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon"
	"bumpless/ha/plan"
	"bumpless/migrate/policy"
	"bumpless/watchdog/health"
)

const readme, operating, security, design = "README.md", "OPERATING.md", "SECURITY.md", "DESIGN.md"

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// rows of the table whose head begins with that cell; their cells, trimmed.
func rows(t *testing.T, path, head string) (list [][]string) {
	t.Helper()
	inside := false
	for line := range strings.Lines(read(t, path)) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		switch {
		case !strings.HasPrefix(line, "|"):
			inside = false
		case cells[0] == head:
			inside = true
		case inside && !strings.HasPrefix(line, "|---"):
			list = append(list, cells)
		}
	}
	if len(list) == 0 {
		t.Fatalf("%s has no table with the head %q", path, head)
	}
	return list
}

// firstCode is the first `code` in a cell, "" for none.
func firstCode(cell string) string {
	if parts := strings.SplitN(cell, "`", 3); len(parts) == 3 {
		return parts[1]
	}
	return ""
}

// column is the first code of each row.
func column(table [][]string) (list []string) {
	for _, row := range table {
		list = append(list, firstCode(row[0]))
	}
	return list
}

// same compares two lists as sets, with nothing twice in what is written.
func same(t *testing.T, what string, written, real []string) {
	t.Helper()
	slices.Sort(written)
	slices.Sort(real)
	if !slices.Equal(written, real) {
		missing := slices.DeleteFunc(slices.Clone(real), func(n string) bool { return slices.Contains(written, n) })
		invented := slices.DeleteFunc(slices.Clone(written), func(n string) bool { return slices.Contains(real, n) })
		t.Errorf("%s: written are %q; the program has %q (missing %q, invented %q)", what, written, real, missing, invented)
	}
}

// fields of a site by the names that the table uses, with their values.
func fields(v reflect.Value, at string) map[string]reflect.Value {
	all := map[string]reflect.Value{}
	for i := range v.NumField() {
		f, name := v.Field(i), at+v.Type().Field(i).Tag.Get("yaml")
		below := map[string]reflect.Value{name: f}
		switch {
		case f.Kind() == reflect.Struct:
			below = fields(f, name+".")
		case f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct:
			first := reflect.Zero(f.Type().Elem())
			if f.Len() > 0 {
				first = f.Index(0)
			}
			below = fields(first, name+"[].")
		}
		for n, b := range below {
			all[n] = b
		}
	}
	return all
}

// smallest is a site of two servers with required fields only.
const smallest = `version: 1
site: s
hosts: [{name: a, role: server, lan_a: 10.0.0.1, memory_for_guests_mib: 64, bus_bridge: br, watchdog: {kind: device}},
  {name: b, role: server, lan_a: 10.0.0.2, memory_for_guests_mib: 64, bus_bridge: br, watchdog: {kind: device}}, {name: w, role: witness, lan_a: 10.0.0.3}]
guests: [{name: g, memory_mib: 16, mac: "52:54:00:00:00:01", ports: [{mac: "52:54:00:00:00:02"}], budget_ms: 100, disks: [{path: /d, kind: shared}], streams: [{goose: r}]}]
drills: [{kind: move, target: g, window: "sun 02:00-04:00"}]
users: [{name: a, role: VIEWER, password: "pbkdf2-sha256:1000:MDEyMzQ1Njc4OWFiY2RlZg:cBg8D2DungRB9k76szThf5ehfyBz991ay6PT8Srwk4M"}]
`

func TestOperatingNamesEachSiteFieldWithItsDefault(t *testing.T) {
	site, err := config.Parse("smallest.yaml", []byte(smallest))
	if err != nil {
		t.Fatal(err)
	}
	real := fields(reflect.ValueOf(site), "")
	real["guests[].autostart"] = reflect.ValueOf(site.Guests[0].Starts()) // nil stands for its default
	var names []string
	for name := range real {
		names = append(names, name)
	}
	table := rows(t, operating, "field")
	same(t, "site file", column(table), names)
	for _, row := range table {
		name, written := firstCode(row[0]), row[2]
		value, ok := real[name]
		if !ok {
			continue // told already
		}
		want := "`" + fmt.Sprint(value) + "`"
		switch {
		case isWritten(name):
			want = "required"
		case value.IsZero() || value.Kind() == reflect.Slice && value.Len() == 0:
			want = "none"
		}
		if written != want {
			t.Errorf("%s: the default that is written = %s; want %s", name, written, want)
		}
	}
}

// isWritten tells whether the smallest site writes the field: its line begins
// with the section and has the names below it.
func isWritten(name string) bool {
	names := strings.Split(strings.ReplaceAll(name, "[]", ""), ".")
	for line := range strings.Lines(smallest) {
		if !strings.HasPrefix(line, names[0]+":") {
			continue
		}
		return !slices.ContainsFunc(names[1:], func(leaf string) bool {
			return !regexp.MustCompile(`\b` + leaf + `:`).MatchString(line)
		})
	}
	return false
}

func TestTheWaitingPeriodThatIsWrittenDownIsTheExamples(t *testing.T) {
	site, err := config.Load("appliance/config/example.yaml")
	if err != nil {
		t.Fatal(err)
	}
	want, err := daemon.WaitingPeriod(site)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(read(t, operating), want) {
		t.Errorf("%s does not hold %q", operating, want)
	}
}

// The quicker times that OPERATING.md offers are ones that the daemon takes, and their
// waiting period is the one that is written there.
func TestTheQuickerTimesThatAreWrittenDownHold(t *testing.T) {
	line := regexp.MustCompile(`(?m)^    (timing: \{.*\})$`).FindStringSubmatch(read(t, operating))
	if line == nil {
		t.Fatalf("%s offers no quicker times", operating)
	}
	site, err := config.Parse("quick.yaml", []byte(smallest+line[1]+"\n"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := daemon.WaitingPeriod(site); err != nil {
		t.Error(err)
	}
	if want := fmt.Sprintf("| **%.2f s** |", daemon.WaitingPeriodS(site)); !strings.Contains(read(t, operating), want) {
		t.Errorf("%s does not hold %q", operating, want)
	}
}

func TestOperatingNamesEachVerb(t *testing.T) {
	var out bytes.Buffer
	p := cli.Program{Out: &out, Err: &out}
	if status := p.Main(context.Background(), []string{"help"}); status != commands.Done {
		t.Fatalf("bumpless help = status %d: %s", status, &out)
	}
	verbs := []string{"help"} // which the overview is
	for line := range strings.Lines(out.String()) {
		if m := regexp.MustCompile(`^  ([a-z-]+) `).FindStringSubmatch(line); m != nil && m[1] != "help" {
			verbs = append(verbs, m[1])
		}
	}
	var written []string
	for _, use := range column(rows(t, operating, "verb")) {
		written = append(written, strings.Fields(use)[0])
	}
	same(t, "verbs", written, verbs)
}

func TestOperatingNamesEachCheckOfTheDoctor(t *testing.T) {
	var written []string
	for _, row := range rows(t, operating, "check") {
		written = append(written, strings.Fields(strings.NewReplacer("`", "", ",", "").Replace(row[0]))...)
	}
	same(t, "checks of bumpless doctor", written, doctor.Names())
}

func TestOperatingHasEachEventKindAndCause(t *testing.T) {
	var written, real []string
	for _, row := range rows(t, operating, "events of") {
		written = append(written, strings.Fields(strings.NewReplacer("`", "", ",", "").Replace(row[1]))...)
	}
	for _, m := range regexp.MustCompile(`EventKind = "([a-z-]+)"`).FindAllStringSubmatch(read(t, "ha/replicated/event.go"), -1) {
		real = append(real, m[1])
	}
	same(t, "kinds of events", written, real)

	var causes []string
	for _, c := range plan.Causes {
		causes = append(causes, string(c))
	}
	same(t, "causes", column(rows(t, operating, "cause")), causes)
}

func TestOperatingHasEachRedundancyCode(t *testing.T) {
	var real []string
	for _, m := range regexp.MustCompile(`RedundancyCode = "([a-z-]+)"`).FindAllStringSubmatch(read(t, "appliance/api/redundancy.go"), -1) {
		real = append(real, m[1])
	}
	same(t, "redundancy codes", column(rows(t, operating, "redundancy code")), real)
}

func TestOperatingHasEachAlarm(t *testing.T) {
	var written []string
	for _, row := range rows(t, operating, "alarm") {
		written = append(written, strings.Join(row, " | "))
	}
	real := []string{"`hardware.RULE` | high or low | A health rule is broken. The priority is high if the component is failing, " +
		"or degraded by one of `" + strings.Join(api.HighPriorityRules, "`, `") + "`."}
	for _, a := range api.AlarmCatalogue {
		real = append(real, fmt.Sprintf("`%s` | %s | %s", a.ID, a.Priority, a.Meaning))
	}
	same(t, "alarms", written, real)
	for _, name := range api.HighPriorityRules {
		if !slices.ContainsFunc(health.Rules, func(r health.Rule) bool { return r.Name == name }) {
			t.Errorf("api.HighPriorityRules has %q, which is not a health rule", name)
		}
	}
}

// The thresholds that are written down are those that count.
func TestOperatingHasEachRuleOfHealth(t *testing.T) {
	var written, real []string
	for _, row := range rows(t, operating, "rule") {
		written = append(written, strings.Join(row, " | "))
	}
	for _, r := range health.Rules {
		degraded, failing := r.Limits()
		real = append(real, strings.Join([]string{"`" + r.Name + "`", r.What, degraded, failing, r.Origin}, " | "))
	}
	same(t, "rules of health", written, real)
}

// Every command line that is written down begins with a verb, and has only flags that
// the verb's own help knows.
func TestCommandLinesThatAreWrittenDownAreUnderstood(t *testing.T) {
	lines := regexp.MustCompile("(?m)(?:^    (?:\\$ )?|`)bumpless ([^`#\\n]*)").FindAllStringSubmatch(read(t, readme)+read(t, operating)+read(t, design), -1)
	if len(lines) < 10 {
		t.Fatalf("%d command lines were found in %s and %s", len(lines), readme, operating)
	}
	for _, m := range lines {
		words := slices.DeleteFunc(strings.Fields(m[1]), func(w string) bool { return w == "--json" })
		var out bytes.Buffer
		p := cli.Program{Out: &out, Err: &out}
		if len(words) == 0 || p.Main(context.Background(), []string{"help", words[0]}) != commands.Done {
			t.Errorf("`bumpless %s`: no such verb", m[1])
			continue
		}
		if len(words) > 1 { // a verb below that one has flags of its own; another word is an argument
			var below bytes.Buffer
			q := cli.Program{Out: &below, Err: &below}
			if q.Main(context.Background(), []string{"help", words[0], words[1]}) == commands.Done {
				out.Write(below.Bytes())
			}
		}
		for _, w := range words {
			if strings.HasPrefix(w, "--") && !strings.Contains(out.String(), w) {
				t.Errorf("`bumpless %s`: %s has no flag %s", m[1], words[0], w)
			}
		}
	}
}

// A refusal's code is a contract of --json: each one in the sources is in
// OPERATING.md and in the program's own help.
func TestEachCodeOfARefusalIsWrittenDown(t *testing.T) {
	real := map[string]bool{"usage": true}
	pattern := regexp.MustCompile(`(?:\bCode = |Refusal\{Code: |[rR]efuse\()"([a-z-]+)"`)
	for dir, p := range packages(t) {
		if !matches(dir, "appliance", "ha/replicated") || matches(dir, "appliance/testbed") {
			continue
		}
		for _, name := range p.GoFiles {
			for _, m := range pattern.FindAllStringSubmatch(read(t, filepath.Join(dir, name)), -1) {
				real[m[1]] = true
			}
		}
	}
	codes := slices.Collect(maps.Keys(real))
	same(t, "codes of refusals", column(rows(t, operating, "code")), codes)
	var out bytes.Buffer
	p := cli.Program{Out: &out, Err: &out}
	if status := p.Main(context.Background(), []string{"help", "refusals"}); status != commands.Done {
		t.Fatalf("bumpless help refusals = status %d: %s", status, &out)
	}
	var told []string
	for _, m := range regexp.MustCompile(`(?m)^  ([a-z-]+) `).FindAllStringSubmatch(out.String(), -1) {
		told = append(told, m[1])
	}
	same(t, "help refusals", told, codes)
}

func TestTheDesignNamesEachPolicy(t *testing.T) {
	same(t, "policies", column(rows(t, design, "policy")), policy.Names())
}

// DESIGN.md lists exactly the folders of the first two levels.
func TestDesignListsEveryFolder(t *testing.T) {
	var drawn, real []string
	room := ""
	for line := range strings.Lines(read(t, design)) {
		if m := regexp.MustCompile(`^    ([a-z0-9]+)/ +\S`).FindStringSubmatch(line); m != nil {
			room = m[1]
			drawn = append(drawn, room)
		} else if m := regexp.MustCompile(`^      ([a-z0-9]+)  +\S`).FindStringSubmatch(line); m != nil && room != "" {
			drawn = append(drawn, room+"/"+m[1])
		} else if room != "" {
			break // the picture ends
		}
	}
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() || path == "." {
			return err
		}
		if strings.HasPrefix(d.Name(), ".") || d.Name() == "out" || d.Name() == "testdata" || strings.Count(path, "/") > 1 {
			return fs.SkipDir
		}
		real = append(real, path)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	same(t, "folders", drawn, real)
}

// The table of endpoints is generated from their declarations. UPDATE=1 rewrites it.
func TestSecurityListsEachEndpoint(t *testing.T) {
	const head = "| endpoint | effect | roles | summary |\n|---|---|---|---|\n"
	table := head
	for _, r := range api.Routes() {
		table += fmt.Sprintf("| `%s` | %s | %s | %s |\n", r.Name, r.Effect, strings.Join(r.Roles, " "), r.Summary)
	}
	page := read(t, security)
	written := regexp.MustCompile(regexp.QuoteMeta(head) + `(\|.*\n)*`).FindString(page)
	switch {
	case written == table:
	case written != "" && os.Getenv("UPDATE") != "":
		if err := os.WriteFile(security, []byte(strings.Replace(page, written, table, 1)), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Errorf("the table of endpoints in %s is out of date; run UPDATE=1 go test . -run %s", security, t.Name())
	}
}

func TestSecurityNamesEachFuzzTarget(t *testing.T) {
	var written, real []string
	for _, row := range rows(t, security, "package") {
		written = append(written, firstCode(row[0])+" "+firstCode(row[1]))
	}
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		for _, m := range regexp.MustCompile(`(?m)^func (Fuzz\w+)\(`).FindAllStringSubmatch(read(t, path), -1) {
			real = append(real, filepath.Dir(path)+" "+m[1])
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	same(t, "fuzz targets", written, real)
}
