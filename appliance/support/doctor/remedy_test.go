package doctor

import (
	"bumpless/appliance/config"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// applianceWords are the words that may follow a backquote on an appliance: its commands, and the names of checks.
var applianceWords = append(Names(), "bumpless", "log", "ports", "reboot", "rescue", "lan-a", "lan-b", "factory-reset")

func TestRemediesOnAnApplianceNeedNoShell(t *testing.T) {
	command := regexp.MustCompile("(?:^\"|[ (])`([A-Za-z][\\w.-]*)")
	files, _ := filepath.Glob("*.go") // the pattern is valid
	positions := token.NewFileSet()
	var check func(ast.Node) bool
	check = func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ValueSpec:
			return n.Names[0].Name != "startPeer" // it has the remedies for both kinds of host
		case *ast.CallExpr:
			if f, ok := n.Fun.(*ast.Ident); ok && f.Name == "remedy" {
				ast.Inspect(n.Args[1], check)
				return false
			}
		case *ast.BasicLit:
			for _, m := range command.FindAllStringSubmatch(n.Value, -1) {
				if !slices.Contains(applianceWords, m[1]) {
					t.Errorf("%s: an appliance has no %s: use remedy()", positions.Position(n.Pos()), m[1])
				}
			}
		}
		return true
	}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") || strings.HasPrefix(name, "xen") { // an appliance has no Xen
			continue
		}
		file, err := parser.ParseFile(positions, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, check)
	}
}

func TestRemedyDependsOnTheMachine(t *testing.T) {
	defer func(real func() bool) { isAppliance = real }(isAppliance)
	for appliance, want := range map[bool]string{false: "timedatectl", true: "management.ntp"} {
		isAppliance = func() bool { return appliance }
		if got := evaluateSynchronisation(config.Site{}, false)[0].Remedy; !strings.Contains(got, want) {
			t.Errorf("on an appliance: %v: the remedy is %q; want %q", appliance, got, want)
		}
	}
}
