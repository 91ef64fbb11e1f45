package build

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"bumpless/appliance/host/programs"
)

// Values of computedPrograms that are not in programs.All.
const (
	self      = "bumpless"
	userNamed = "" // the user names the program; if it is missing, the error has its path
)

// computedPrograms maps the calls whose program is not a constant to that program. A key is a package and the argument.
var computedPrograms = map[string]string{
	"appliance/support/doctor xen.Program":      "xl",
	"appliance/cli/terminal editor[0]":          userNamed,
	"appliance/daemon/storage/backups tool":     "qemu-img",
	"appliance/daemon/control b.Binary":         self,
	"appliance/daemon/monitor/diagnosis binary": self,
	"appliance/daemon/evidence/drill binary":    self,
	"appliance/host/rbd tool":                   "qemu-img",
	"appliance/vm tool":                         "qemu-img",
	"appliance/storage/diskmark tool":           "qemu-img",
	"appliance/vm/qemu r.binary()":              "qemu-system-x86_64",
	"appliance/vm/xen r.Binary":                 "xl",
	"migrate/supervise binary":                  self,
	"watchdog/fence p.config.Program":           userNamed,
}

// productPackages returns the parsed files of the packages that the programs in the image are made of, by folder.
func productPackages(t *testing.T) map[string][]*ast.File {
	all := map[string][]*ast.File{}
	for todo := []string{"appliance", "image/initrd"}; len(todo) > 0; todo = todo[1:] {
		dir := todo[0]
		if all[dir] != nil {
			continue
		}
		p, err := build.ImportDir(filepath.Join("../..", dir), 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range slices.Concat(p.GoFiles, p.CgoFiles) {
			f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			all[dir] = append(all[dir], f)
		}
		for _, imported := range p.Imports {
			if dir, ours := strings.CutPrefix(imported, "bumpless/"); ours {
				todo = append(todo, dir)
			}
		}
	}
	return all
}

// programsRun returns the programs that a package runs: the base names of those that are constants, and the source text
// of the others. It follows a program's name through unexported functions that take it as their parameter "name".
func programsRun(files []*ast.File) (constant, computed []string) {
	// starters maps each function that starts a program to the index of the argument that names it.
	starters := map[string]int{"exec.Command": 0, "exec.CommandContext": 1, "os.StartProcess": 0, "unix.Exec": 0,
		"syscall.Exec": 0, "syscall.ForkExec": 0}
	constants := map[string]ast.Expr{}
	var functions []*ast.FuncDecl
	for _, f := range files {
		for _, d := range f.Decls {
			switch d := d.(type) {
			case *ast.FuncDecl:
				functions = append(functions, d)
			case *ast.GenDecl:
				for _, s := range d.Specs {
					if s, ok := s.(*ast.ValueSpec); ok && d.Tok == token.CONST {
						for i, value := range s.Values {
							constants[s.Names[i].Name] = value
						}
					}
				}
			}
		}
	}
	for known := 0; known < len(starters); {
		known, constant, computed = len(starters), nil, nil
		for _, f := range functions {
			var parameters []string
			for _, field := range f.Type.Params.List {
				for _, name := range field.Names {
					parameters = append(parameters, name.Name)
				}
			}
			for n := range ast.Preorder(f) {
				call, ok := n.(*ast.CallExpr)
				if !ok {
					continue
				}
				i, starts := starters[types.ExprString(call.Fun)]
				if method, ok := call.Fun.(*ast.SelectorExpr); ok && !starts {
					i, starts = starters["."+method.Sel.Name]
				}
				if !starts || i >= len(call.Args) {
					continue
				}
				text := types.ExprString(call.Args[i])
				if value, ok := constants[text]; ok {
					text = types.ExprString(value)
				}
				if name, err := strconv.Unquote(text); err == nil {
					constant = append(constant, path.Base(name))
				} else if at := slices.Index(parameters, text); text != "name" || at < 0 || f.Name.IsExported() {
					computed = append(computed, text)
				} else if f.Recv != nil {
					starters["."+f.Name.Name] = at
				} else {
					starters[f.Name.Name] = at
				}
			}
		}
	}
	return constant, computed
}

func TestEveryProgramThatIsRunIsDeclared(t *testing.T) {
	run := map[string]string{} // a package that runs each program
	for dir, files := range productPackages(t) {
		names, computed := programsRun(files)
		for _, text := range computed {
			name, listed := computedPrograms[dir+" "+text]
			if !listed {
				t.Errorf("%s runs the program %s: add it to computedPrograms", dir, text)
			}
			names = append(names, name)
		}
		for _, name := range names {
			run[name] = dir
		}
	}
	for _, name := range []string{self, "exe" /* /proc/self/exe */, userNamed} {
		delete(run, name)
	}
	for _, p := range programs.All {
		if run[p.Name] == "" {
			t.Errorf("programs.All has %s, but no package runs it", p.Name)
		}
		delete(run, p.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(run)) {
		t.Errorf("%s runs %s: add it to programs.All and to rootFiles", run[name], name)
	}
}

func TestImageHasEveryDeclaredProgram(t *testing.T) {
	links := t.TempDir()
	if err := skeleton(links, ApplianceOptions{Program: "/bin/true"}); err != nil {
		t.Fatal(err)
	}
	for _, p := range programs.All {
		has := slices.ContainsFunc([]string{"usr/bin/" + p.Name, "usr/sbin/" + p.Name}, func(file string) bool {
			if target, err := os.Readlink(filepath.Join(links, file)); err == nil {
				file = path.Join(path.Dir(file), target)
			}
			return slices.Contains(rootFiles, file)
		})
		if want := p.NotInImage == ""; has != want || slices.Contains(rootPackages, p.Package) != want {
			t.Errorf("the image has %s: %v; want %v, in rootFiles and with %s in rootPackages", p.Name, has, want,
				p.Package)
		}
	}
}

// The test copies the programs of this machine, not of the packages. swtpm has a library outside of libraryDirs.
func TestCopiedProgramsRunInTheNewRoot(t *testing.T) {
	for _, p := range []programs.Program{programs.NBDServer, programs.TPM} {
		r := rootfs{from: "/", to: t.TempDir(), taken: map[string]bool{}}
		if err := r.take("usr/bin/" + p.Name); err != nil {
			t.Fatalf("%v (`make deps` installs it)", err)
		}
		if err := skeleton(r.to, ApplianceOptions{Program: "/bin/true"}); err != nil {
			t.Fatal(err)
		}
		c := exec.Command("/usr/bin/"+p.Name, "--version")
		c.Dir, c.SysProcAttr = "/", &syscall.SysProcAttr{Chroot: r.to, Cloneflags: syscall.CLONE_NEWUSER,
			UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}}
		if out, err := c.CombinedOutput(); err != nil {
			t.Errorf("%s --version: %v: %s", p.Name, err, out)
		}
	}
}
