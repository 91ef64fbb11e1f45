package bumpless

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// mayMatchText lists the functions that may match on a message, each with the source of that message.
var mayMatchText = map[string]string{
	"appliance/api/rpc.certificateError": "crypto/tls",
	"appliance/cli/commands.flagProblem": "strconv, through pflag",
	"appliance/config.located":           "the YAML parser",
	"appliance/config.missing":           "the checker's own message, which it only rewords",
	"migrate/relay.install":              "ip(8)",
	"migrate/relay/trunk.reason":         "crypto/tls",
}

var (
	// messageName matches the names of fields and variables that hold text for operators.
	messageName = regexp.MustCompile(`^(\w*Reason|Why|What|Text|Summary|Impact|Remedy|Detail|Comment|Problem|reason|why|problem|missing)$`)
	// matcherName matches the functions of packages strings, bytes and regexp that search their argument.
	matcherName = regexp.MustCompile(`^(Contains|EqualFold|(Has|Cut|Trim)(Prefix|Suffix)|Cut|(Last)?Index|MatchString|Find\w*String\w*)$`)
)

// Rewording a message must not change behaviour. Use a type, a code or errors.Is instead of the text.
func TestNoCodeParsesAMessage(t *testing.T) {
	used := map[string]bool{}
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (path == "out" || path == "appliance/testbed" || d.Name() == "testdata") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, decl := range file.Decls {
			f, isFunc := decl.(*ast.FuncDecl)
			if !isFunc {
				continue
			}
			name := filepath.Dir(path) + "." + f.Name.Name
			for _, pos := range messageMatches(f) {
				if used[name] = true; mayMatchText[name] == "" {
					t.Errorf("%v: %s matches on the text of a message", files.Position(pos), name)
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for name := range mayMatchText {
		if !used[name] {
			t.Errorf("%s matches on no message; remove it from mayMatchText", name)
		}
	}
}

func TestMessageMatches(t *testing.T) {
	for code, want := range map[string]int{
		`_ = strings.HasPrefix(m.Reason, "evacuate")`:                        1,
		`text := strings.ToLower(err.Error()); _ = re.MatchString(text)`:     1,
		`_ = err.Error() == "no leader"`:                                     1,
		`switch e.Text { case "moved": }`:                                    1,
		`_ = m.Reason == "" || strings.HasPrefix(m.Name, "a") || err != nil`: 0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+code+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(messageMatches(file.Decls[0])); got != want {
			t.Errorf("messageMatches(%s) has %d results; want %d", code, got, want)
		}
	}
}

// messageMatches returns the places in f that search a message or compare it with a literal.
// It recognises a message by its name, by a call of Error, or as a variable that was assigned from one.
func messageMatches(f ast.Node) (found []token.Pos) {
	derived := map[string]bool{}
	var isMessage func(ast.Expr) bool
	isMessage = func(e ast.Expr) bool {
		switch e := e.(type) {
		case *ast.Ident:
			return derived[e.Name] || messageName.MatchString(e.Name)
		case *ast.SelectorExpr:
			return messageName.MatchString(e.Sel.Name)
		case *ast.CallExpr:
			fun, _ := e.Fun.(*ast.SelectorExpr)
			if fun == nil || len(e.Args) == 0 {
				return fun != nil && fun.Sel.Name == "Error"
			}
			pkg, _ := fun.X.(*ast.Ident)
			return pkg != nil && pkg.Name == "strings" && isMessage(e.Args[0])
		}
		return false
	}
	isText := func(e ast.Expr) bool {
		literal, ok := e.(*ast.BasicLit)
		return ok && literal.Kind == token.STRING && len(literal.Value) > len(`""`)
	}
	ast.Inspect(f, func(n ast.Node) bool {
		matches := false
		switch n := n.(type) {
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				if name, ok := n.Lhs[i].(*ast.Ident); ok && name.Name != "_" && isMessage(value) {
					derived[name.Name] = true
				}
			}
		case *ast.CallExpr:
			fun, ok := n.Fun.(*ast.SelectorExpr)
			matches = ok && matcherName.MatchString(fun.Sel.Name) && len(n.Args) > 0 && isMessage(n.Args[0])
		case *ast.BinaryExpr:
			matches = (n.Op == token.EQL || n.Op == token.NEQ) && (isMessage(n.X) && isText(n.Y) || isText(n.X) && isMessage(n.Y))
		case *ast.SwitchStmt:
			for _, clause := range n.Body.List {
				matches = matches || isMessage(n.Tag) && slices.ContainsFunc(clause.(*ast.CaseClause).List, isText)
			}
		}
		if matches {
			found = append(found, n.Pos())
		}
		return true
	})
	return found
}
