package main

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// test is a top-level test function.
type test struct {
	dir      string // folder of the test's package, relative to the repository
	name     string
	knownBug bool // its file has the build tag knownbugs
}

// notInCheck matches the tests that `make check` skips; the Makefile has the same pattern.
const notInCheck = `^Test(E2E|Speed)`

var testFunc = regexp.MustCompile(`(?m)^func (Test\w+)\(\w+ \*testing\.T\)`)

// findTests returns the tests below root that `make check` does not run.
func findTests(root string) (tests []test, err error) {
	skipped := regexp.MustCompile(notInCheck)
	files := os.DirFS(root)
	err = fs.WalkDir(files, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && path != "." && (path == "out" || d.Name() == "testdata" || strings.HasPrefix(d.Name(), ".")) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, "_test.go") {
			return nil
		}
		source, err := fs.ReadFile(files, path)
		if err != nil {
			return err
		}
		knownBug := bytes.HasPrefix(source, []byte("//go:build knownbugs"))
		for _, m := range testFunc.FindAllSubmatch(source, -1) {
			if knownBug || skipped.Match(m[1]) {
				tests = append(tests, test{dir: filepath.Dir(path), name: string(m[1]), knownBug: knownBug})
			}
		}
		return nil
	})
	return tests, err
}

// assign sorts the tests into the groups (parts) that parts.go defines, and returns them by group name. A test belongs
// to the first group that matches it.
func assign(tests []test) map[string][]test {
	assigned := map[string][]test{}
	for _, t := range tests {
		p := owner(t)
		assigned[p.name] = append(assigned[p.name], t)
		if p.tier == short {
			assigned[speedPart] = append(assigned[speedPart], t)
		}
	}
	return assigned
}

// owner returns the group of tests (part) that a test belongs to.
func owner(t test) part {
	var rest part
	for _, p := range parts {
		if p.name == restPart {
			rest = p
		} else if p.match != nil && t.knownBug == (p.name == knownBugsPart) && p.match(t) {
			return p
		}
	}
	return rest
}
