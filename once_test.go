package bumpless

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// mechanisms lists code that the appliance has only once: its pattern, what to call instead, and the packages below
// appliance that may contain it.
var mechanisms = []struct{ pattern, use, packages string }{
	{`&api\.Refusal\{`, "api.Refusef", "api/rpc identity/enrolment frontend/enrol"}, // these convert errors for the wire
	{`(?i)func syncDir\(`, "atomicfile.SyncDir", "host/atomicfile"},
	{`\.Bavail\b`, "diskspace.Of", "host/diskspace support/doctor"}, // the doctor also needs the type and the flags
	{`unix\.Pidfd`, "package pidfd", "host/pidfd"},
	{`= min\(2\*\w+,`, "clock.Backoff", ""},
	{`GetStatus\.Call\(.*Peer\(`, "the host's report", ""},
}

// programFiles returns the Go files below dir, without tests and the test bed.
func programFiles(t *testing.T, dir string) (paths []string) {
	for _, path := range sources(t, ".go") {
		if strings.HasPrefix(path, dir+"/") && !strings.HasSuffix(path, "_test.go") &&
			!strings.HasPrefix(path, "appliance/testbed/") {
			paths = append(paths, path)
		}
	}
	return paths
}

func TestEachMechanismExistsOnce(t *testing.T) {
	for _, path := range programFiles(t, "appliance") {
		text, pkg := read(t, path), strings.TrimPrefix(filepath.Dir(path), "appliance/")
		for _, m := range mechanisms {
			found := regexp.MustCompile(m.pattern).FindString(text)
			if found != "" && !strings.Contains(" "+m.packages+" ", " "+pkg+" ") {
				t.Errorf("%s has %q; use %s", path, found, m.use)
			}
		}
	}
}

// mayPoll lists the daemon's functions that may sleep between readings of the cluster state, each with the reason.
var mayPoll = map[string]string{
	"runner.RunSchedule":        "it waits for a drill to be due",
	"siteconfig.Bootstrap":      "it uses Await, and sleeps before a retry",
	"trust.Record":              "it is woken by changes, and sleeps before a retry",
	"replication.giveUp":        "the mirror has no event loop",
	"replication.pause":         "the mirror has no event loop",
	"replication.report":        "the mirror has no event loop",
	"replication.reportStopped": "the mirror has no event loop",
}

// A loop that waits for the cluster state or the leader uses Loop.Await. Periodic work uses clock.Tick or a loop.Wait.
func TestDaemonDoesNotPollTheClusterState(t *testing.T) {
	sleeps := regexp.MustCompile(`clock\.Pause\(|time\.(Sleep|After)\(`)
	reads := regexp.MustCompile(`\.(State\(\)|Leader\(\)|NewestState\()`)
	polls := map[string]bool{}
	for _, path := range programFiles(t, "appliance/daemon") {
		text := read(t, path)
		file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		name := ""
		for node := range ast.Preorder(file) {
			switch n := node.(type) {
			case *ast.FuncDecl:
				name = file.Name.Name + "." + n.Name.Name
			case *ast.ForStmt:
				code := text[n.Pos()-file.FileStart : n.End()-file.FileStart]
				if sleeps.MatchString(code) && reads.MatchString(code) {
					if polls[name] = true; mayPoll[name] == "" {
						t.Errorf("%s: %s polls the cluster state; use Loop.Await", path, name)
					}
				}
			}
		}
	}
	for name := range mayPoll {
		if !polls[name] {
			t.Errorf("%s does not poll; remove it from mayPoll", name)
		}
	}
}
