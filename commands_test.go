package bumpless

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// texts returns what a user may read of a file: the strings of a Go file, or all of any other file. The operands of a
// concatenation are joined, with "%s" for each that is not a literal.
func texts(t *testing.T, path string) (list []string) {
	t.Helper()
	if filepath.Ext(path) != ".go" {
		return []string{read(t, path)}
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	var join func(ast.Node) string
	join = func(n ast.Node) string {
		if sum, ok := n.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
			return join(sum.X) + join(sum.Y)
		}
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, _ := strconv.Unquote(literal.Value) // the parser has accepted the literal
			return text
		}
		ast.Inspect(n, func(child ast.Node) bool {
			if child != nil && child != n {
				if text := join(child); text != "%s" {
					list = append(list, text)
				}
			}
			return child == n
		})
		return "%s"
	}
	join(file)
	return list
}

var (
	// commandLine matches a command line in a page, a message, a template or a unit. In Go, "%s" is the prefix.
	commandLine = regexp.MustCompile("(?m)(?:(?:^ {4,}|^[a-z-]+[$#] |`|<code>|/bin/)bumpless |`%s)([a-z-][^`#|;<&\\n]*)" +
		"|`((?:alarm|backup|config|disk|drill|guest|history|host|operation|pki|site|user) [a-z-]+(?: [^`\\n]*)?)`")
	commandWords = regexp.MustCompile(`^(?:--json )?(?:help )?((?:[a-z][a-z-]*(?: +|$)){0,3})`)
	commandFlag  = regexp.MustCompile(` --[a-z][a-z-]*`)
)

func TestCommandLinesUseExistingCommandsAndFlags(t *testing.T) {
	helps, count := map[string]string{"help": "has no flags"}, 0
	for _, path := range sources(t, ".md", ".go", ".tmpl", ".yaml", ".service", "postinst", "prerm") {
		if references[filepath.Base(path)] != nil || strings.HasSuffix(path, "_test.go") {
			continue
		}
		for _, m := range commandLine.FindAllStringSubmatch(strings.Join(texts(t, path), "\n"), -1) {
			count++
			line := m[1] + m[2]
			words := commandWords.FindStringSubmatch(line)[1]
			if helps[words] == "" {
				text, known := help(strings.Fields(words)...)
				if !known {
					t.Errorf("%s: `bumpless %s`: no such command", path, line)
					continue
				}
				helps[words] = text
			}
			for _, flag := range commandFlag.FindAllString(line, -1) {
				if flag != " --help" && !strings.Contains(helps[words], "  "+flag+" ") {
					t.Errorf("%s: `bumpless %s`: no flag%s", path, line, flag)
				}
			}
		}
	}
	if count < 500 {
		t.Errorf("found %d command lines; want at least 500", count)
	}
}

// An operator need not know how the hosts agree, or how the planner counts. Logs, metrics, doctor and JSON may show it.
func TestEverydayTextsNameNoInternals(t *testing.T) {
	everyday := []string{"appliance/api", "appliance/cli/commands", "appliance/cli/output", "appliance/daemon/control",
		"appliance/frontend/web", "appliance/frontend/web/templates", "ha/plan", "ha/replicated"}
	internal := regexp.MustCompile(`(?i) leases?\b|\bleases?:? |log entry|placement cost| costs %`)
	for _, path := range sources(t, ".go", ".tmpl") {
		if !slices.Contains(everyday, filepath.Dir(path)) || strings.HasSuffix(path, "_test.go") ||
			path == "appliance/api/peers.go" { // the protocol between daemons
			continue
		}
		for _, text := range texts(t, path) {
			if word := internal.FindString(text); word != "" {
				t.Errorf("%s: %.120q has %q; state what it means for the guests", path, text, word)
			}
		}
	}
}
