package bumpless

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// listedPackage is the part of the output of `go list -json` that the type checker needs.
type listedPackage struct {
	ImportPath, Dir string
	Standard        bool
	GoFiles         []string
	ImportMap       map[string]string
	Error           *struct{ Err string }
}

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// A release contains the program for these systems. The type checker takes seconds; a cross-compilation takes minutes.
func TestProgramBuildsForOtherSystems(t *testing.T) {
	t.Parallel()
	fset, parsed := token.NewFileSet(), map[string]*ast.File{}
	for _, system := range []string{"windows/amd64", "darwin/arm64", "linux/arm64"} {
		goos, goarch, _ := strings.Cut(system, "/")
		list := exec.Command("go", "list", "-e", "-deps", "-buildvcs=false",
			"-json=ImportPath,Dir,Standard,GoFiles,ImportMap,Error", "./appliance")
		list.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
		out, err := list.Output()
		if err != nil {
			t.Fatalf("%s: go list: %v", system, err)
		}
		checked := map[string]*types.Package{"unsafe": types.Unsafe}
		for d := json.NewDecoder(bytes.NewReader(out)); d.More(); { // dependencies come first
			var p listedPackage
			if err := d.Decode(&p); err != nil {
				t.Fatal(err)
			}
			if p.Error != nil {
				t.Errorf("%s: %s", system, p.Error.Err)
			}
			if checked[p.ImportPath] != nil {
				continue
			}
			var files []*ast.File
			for _, name := range p.GoFiles {
				name = filepath.Join(p.Dir, name)
				if parsed[name] == nil {
					if parsed[name], err = parser.ParseFile(fset, name, nil, parser.SkipObjectResolution); err != nil {
						t.Fatal(err)
					}
				}
				files = append(files, parsed[name])
			}
			c := types.Config{
				IgnoreFuncBodies: p.Standard,
				Sizes:            types.SizesFor("gc", goarch),
				Importer: importerFunc(func(path string) (*types.Package, error) {
					if vendored, ok := p.ImportMap[path]; ok {
						path = vendored
					}
					return checked[path], nil
				}),
			}
			if checked[p.ImportPath], err = c.Check(p.ImportPath, fset, files, nil); err != nil {
				t.Errorf("%s: %v; see \"Laptops\" in appliance/DESIGN.md", system, err)
			}
		}
		if checked["bumpless/appliance"] == nil {
			t.Errorf("%s: go list does not list the program", system)
		}
	}
}
