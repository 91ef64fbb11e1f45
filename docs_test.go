package bumpless

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/support/doctor"
	"bumpless/migrate/policy"
)

// The tests in this file check the handwritten pages against the code. references_test.go generates the others.

const docs = "appliance/docs"

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// sources returns the paths of the repository's files with one of the suffixes, without test data and build output.
func sources(t *testing.T, suffixes ...string) (paths []string) {
	t.Helper()
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (path == ".git" || path == "out" || d.Name() == "testdata") {
			return fs.SkipDir
		}
		if !d.IsDir() && slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(path, s) }) {
			paths = append(paths, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

// firstColumn returns the `code` spans in the first column of the table whose first heading is head.
func firstColumn(t *testing.T, path, head string) (names []string) {
	t.Helper()
	table := regexp.MustCompile(`(?m)^\| (?:` + head + `) \|.*\n(\|.*\n)+`).FindString(read(t, path))
	if table == "" {
		t.Fatalf("%s has no table with the heading %q", path, head)
	}
	for line := range strings.Lines(table) {
		for _, m := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(strings.Split(line, "|")[1], -1) {
			names = append(names, m[1])
		}
	}
	return names
}

// same checks that a documented list has the same elements as the list in the code.
func same(t *testing.T, what string, documented, actual []string) {
	t.Helper()
	documented, actual = slices.Sorted(slices.Values(documented)), slices.Sorted(slices.Values(actual))
	if !slices.Equal(documented, actual) {
		t.Errorf("%s lists %q; the code has %q", what, documented, actual)
	}
}

func TestPagesAreShortAndListedInTheIndex(t *testing.T) {
	index := read(t, docs+"/index.md")
	for _, path := range sources(t, ".md") {
		if size := len(read(t, path)); size > 12<<10 && references[filepath.Base(path)] == nil {
			t.Errorf("%s has %d bytes; split it into pages of at most 12 KiB", path, size)
		}
		if name, ok := strings.CutPrefix(path, docs+"/"); ok && name != "index.md" && !strings.Contains(index, "("+name+")") {
			t.Errorf("%s/index.md has no link to %s", docs, name)
		}
	}
}

// The web page shows the manual, and a screen reader needs a heading for each column.
func TestTableColumnsHaveHeadings(t *testing.T) {
	unnamed := regexp.MustCompile(`(?m)^(.*\| *\|.*)\n\|[-:| ]+$`)
	for _, path := range sources(t, ".md") {
		if m := unnamed.FindStringSubmatch(read(t, path)); m != nil && strings.HasPrefix(path, docs+"/") {
			t.Errorf("%s: a column of the table %q has no heading", path, m[1])
		}
	}
}

func TestLinksResolve(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]+))?\)`)
	punctuation := regexp.MustCompile(`[^a-z0-9 _-]`)
	for _, path := range sources(t, ".md") {
		for _, m := range link.FindAllStringSubmatch(read(t, path), -1) {
			target := path
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(path), m[1])
			}
			b, err := os.ReadFile(target)
			found := err == nil && m[2] == ""
			for _, heading := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(string(b), -1) {
				anchor := strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading[1]), ""), " ", "-")
				found = found || anchor == m[2]
			}
			if !found {
				t.Errorf("%s: broken link %s", path, m[0][1:])
			}
		}
	}
}

func TestPagesThatTheCodeNamesExist(t *testing.T) {
	pages := sources(t, ".md")
	pageName := regexp.MustCompile(`((?:(?:tutorial|howto|reference|explanation)/[\w-]+|\b[A-Z]{5,})\.md)\b`)
	for _, path := range sources(t, ".go", ".service", ".sh", ".yaml") {
		if strings.HasSuffix(path, "_test.go") && filepath.Dir(path) == "." {
			continue
		}
		for _, m := range pageName.FindAllStringSubmatch(read(t, path), -1) {
			name := m[1]
			if !slices.ContainsFunc(pages, func(p string) bool { return strings.HasSuffix("/"+p, "/"+name) }) {
				t.Errorf("%s refers to %s, which does not exist", path, name)
			}
		}
	}
}

func TestTestsThatThePagesNameExist(t *testing.T) {
	var tests strings.Builder
	for _, path := range sources(t, "_test.go") {
		tests.WriteString(read(t, path))
	}
	for _, path := range sources(t, ".md") {
		for _, m := range regexp.MustCompile("`(Test\\w+)`").FindAllStringSubmatch(read(t, path), -1) {
			if !strings.Contains(tests.String(), "func "+m[1]+"(") {
				t.Errorf("%s names %s, which does not exist", path, m[1])
			}
		}
	}
}

func TestDocumentedFailoverDelaysAreCorrect(t *testing.T) {
	const site = `version: 1
site: s
hosts: [{name: a, role: server, lan_a: 10.0.0.1, memory_for_guests_mib: 64, bus_bridge: br, watchdog: {kind: device}}]
`
	text := read(t, docs+"/explanation/failover.md")
	fast := regexp.MustCompile(`(?m)^    timing: \{.*\}$`).FindString(text)
	row := "| failover delay |"
	for _, timing := range []string{"", strings.TrimSpace(fast)} {
		s, err := config.Parse("site.yaml", []byte(site+timing))
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Timing.Agent().Validate(); err != nil {
			t.Error(err)
		}
		row += fmt.Sprintf(" **%.2f s** |", s.Timing.Agent().FailoverDelay().Seconds())
	}
	if !strings.Contains(text, row) {
		t.Errorf("failover.md lacks the row %q", row)
	}
}

func TestTablesMatchTheCode(t *testing.T) {
	same(t, "check-host.md", firstColumn(t, docs+"/howto/check-host.md", "check"), doctor.Names())
	same(t, "live-migration.md", firstColumn(t, docs+"/explanation/live-migration.md", "policy"), policy.Names())
	for _, top := range append([]string{"appliance"}, parts...) {
		entries, err := os.ReadDir(top)
		if err != nil {
			t.Fatal(err)
		}
		var folders []string
		for _, e := range entries {
			if e.IsDir() && e.Name() != "testdata" {
				folders = append(folders, e.Name())
			}
		}
		listed := firstColumn(t, top+"/DESIGN.md", "folder|package")
		same(t, top+"/DESIGN.md", slices.DeleteFunc(listed, func(name string) bool { return name == "." }), folders)
	}
}
