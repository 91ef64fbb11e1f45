package main

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
)

// All mutants are compiled into one program, because a build takes longer than detecting most mutants. The program
// contains the original and the mutated version of each affected function, and the original begins with
//
//	if mutant == 7 {
//		return functionMutant7(...)
//	}
//
// where the variable mutant is read from the environment.

// numberVariable is the environment variable that selects the active mutant. If it is 0 or unset, none is active.
const numberVariable = "BUMPLESS_MUTANT"

const numberFile = `package %s

import (
	"os"
	"strconv"
)

var mutant, _ = strconv.Atoi(os.Getenv("` + numberVariable + `"))
`

// overlay writes the mutated source files to dir and returns the path of a file for `go build -overlay`.
// root is the module's directory.
func overlay(root, dir string, list []mutant) (path string, err error) {
	replace := map[string]string{}
	put := func(name, text string) error {
		copied := filepath.Join(dir, fmt.Sprintf("%d.go", len(replace)))
		replace[filepath.Join(root, name)] = copied
		return os.WriteFile(copied, []byte(text), 0o600)
	}
	byFile := map[string]*source{}
	for i, m := range list {
		if byFile[m.file] == nil {
			if byFile[m.file], err = readSource(root, m.file); err != nil {
				return "", err
			}
		}
		if err := byFile[m.file].add(i+1, m); err != nil {
			return "", fmt.Errorf("mutant %q: %w", m.name, err)
		}
	}
	for name, s := range byFile {
		if err := put(name, s.text+s.copies); err != nil {
			return "", err
		}
		number := filepath.Join(filepath.Dir(name), "mutantnumber.go")
		if replace[filepath.Join(root, number)] != "" {
			continue
		}
		if err := put(number, fmt.Sprintf(numberFile, s.pkg)); err != nil {
			return "", err
		}
	}
	names, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path = filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, names, 0o600)
}

// source is the text of one file and the mutants that were added to it.
type source struct {
	original, text, copies, pkg string
}

func readSource(root, name string) (*source, error) {
	b, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		return nil, err
	}
	f, err := parser.ParseFile(token.NewFileSet(), name, b, parser.PackageClauseOnly)
	if err != nil {
		return nil, err
	}
	return &source{original: string(b), text: string(b), pkg: f.Name.Name}, nil
}

// add appends a mutated version of the function that contains the mutant's pattern, and makes the original function
// call it when the mutant is active.
func (s *source) add(number int, m mutant) error {
	broken, err := m.apply(s.original)
	if err != nil {
		return err
	}
	was, err := functionAt(s.original, strings.Index(s.original, m.is))
	if err != nil {
		return err
	}
	now, err := functionAt(broken, was.begin)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%sMutant%d", was.name, number)
	s.copies += "\n" + broken[now.begin:now.nameAt] + name + broken[now.nameAt+len(now.name):now.end] + "\n"
	head := s.original[was.begin : was.body+1]
	call := fmt.Sprintf(" if mutant == %d { %s }; ", number, was.call(name))
	s.text = strings.Replace(s.text, head, head+call, 1)
	return nil
}

// function describes a function declaration by the byte offsets of its parts in a file.
type function struct {
	name                     string
	begin, nameAt, body, end int
	receiver                 string
	arguments                []string
	returns                  bool
}

func functionAt(text string, offset int) (function, error) {
	files := token.NewFileSet()
	f, err := parser.ParseFile(files, "", text, 0)
	if err != nil {
		return function{}, err
	}
	at := func(p token.Pos) int { return files.Position(p).Offset }
	for _, d := range f.Decls {
		fn, ok := d.(*ast.FuncDecl)
		if !ok || offset < at(fn.Pos()) || offset >= at(fn.End()) {
			continue
		}
		found := function{name: fn.Name.Name, begin: at(fn.Pos()), nameAt: at(fn.Name.Pos()), body: at(fn.Body.Lbrace),
			end:     at(fn.End()),
			returns: fn.Type.Results != nil}
		if fn.Recv != nil {
			found.receiver = fn.Recv.List[0].Names[0].Name + "."
		}
		for _, p := range fn.Type.Params.List {
			for _, n := range p.Names {
				found.arguments = append(found.arguments, n.Name)
			}
		}
		return found, nil
	}
	return function{}, fmt.Errorf("the pattern is not inside a function")
}

func (f function) call(name string) string {
	call := fmt.Sprintf("%s%s(%s)", f.receiver, name, strings.Join(f.arguments, ", "))
	if f.returns {
		return "return " + call
	}
	return call + "; return"
}
