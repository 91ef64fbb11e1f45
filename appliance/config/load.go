package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
)

// Limits on a YAML file: its size and line length in bytes, and its nesting depth. A typical site file has a few
// kilobytes and four levels. A file with the maximum number of hosts and guests has 200 KiB.
const (
	maxFile  = 256 << 10
	maxLine  = 4096
	maxDepth = 16
)

// Error describes a problem in a configuration file, with its position.
type Error struct {
	Kind         string // kind of file, such as "host file"; "" means the site file
	File         string
	Line, Column int    // 1-based; 0 if the position is unknown
	Field        string // a YAML path such as $.hosts[0].lan_a
	Problem      string
}

func (e *Error) Error() string {
	file := cmp.Or(e.Kind, "site file") + " " + e.File
	if e.Line == 0 {
		return fmt.Sprintf("%s: %s", file, e.Problem)
	}
	if e.Field == "" {
		return fmt.Sprintf("%s:%d:%d: %s", file, e.Line, e.Column, e.Problem)
	}
	return fmt.Sprintf("%s:%d:%d: %s: %s", file, e.Line, e.Column, e.Field, e.Problem)
}

// WithoutPositions removes the file name and the position from each *Error in err. Use it if the YAML text was
// generated, because its line numbers would mean nothing to the user.
func WithoutPositions(err error) error {
	var problems []error
	all := []error{err}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		all = joined.Unwrap()
	}
	for _, one := range all {
		if e, ok := one.(*Error); ok {
			one = errors.New(strings.TrimPrefix(e.Field+": "+e.Problem, ": "))
		}
		problems = append(problems, one)
	}
	return errors.Join(problems...)
}

// Load reads and validates a site file of at most 256 KiB. If decoding fails, it returns the first *Error.
// If validation fails, it returns one *Error for each problem, joined.
func Load(path string) (Site, error) {
	b, err := readAtMost(path, maxFile)
	if err != nil {
		return Site{}, fmt.Errorf("read the site file: %w", err)
	}
	return Parse(path, b)
}

// Parse is like Load, but takes the content of the file. name is the file name used in errors.
func Parse(name string, b []byte) (Site, error) {
	var s Site
	d, err := decode(name, b, &s)
	if err != nil {
		return Site{}, err
	}
	s.defaults(d.has)
	c := checker{document: d}
	c.site(s)
	if err := errors.Join(c.found...); err != nil {
		return Site{}, err
	}
	return s, nil
}

// decode decodes the single YAML document in b into the struct that into points to.
func decode(name string, b []byte, into any) (*document, error) {
	d, body, err := parse(name, b)
	if err != nil {
		return nil, err
	}
	if err := d.fill(reflect.ValueOf(into).Elem(), body, "$"); err != nil {
		return nil, err
	}
	return d, nil
}

// parse returns the syntax tree of b, which must contain exactly one YAML document.
func parse(name string, b []byte) (*document, ast.Node, error) {
	if len(b) > maxFile {
		return nil, nil, &Error{File: name, Problem: fmt.Sprintf("more than %d bytes", maxFile)}
	}
	b, err := plainText(name, b)
	if err != nil {
		return nil, nil, err
	}
	if err := checkComplexity(name, b); err != nil {
		return nil, nil, err
	}
	if err := typographic(name, b); err != nil {
		return nil, nil, err
	}
	file, err := parser.ParseBytes(b, 0)
	if err != nil {
		return nil, nil, located(name, err)
	}
	documents := content(file.Docs)
	switch {
	case len(documents) == 0:
		return nil, nil, &Error{File: name, Problem: "the file is empty"}
	case len(documents) > 1:
		return nil, nil, &Error{File: name, Problem: fmt.Sprintf("%d YAML documents, want one", len(documents))}
	}
	return &document{file: name, at: map[string]*token.Position{}}, documents[0], nil
}

// checkComplexity rejects input that would be disproportionately expensive to parse. The parser is recursive, so deep
// nesting could exhaust the stack, and its running time is quadratic in the length of a line.
func checkComplexity(name string, b []byte) error {
	deep := fmt.Sprintf("nested more than %d levels deep", maxDepth)
	for i, line := range bytes.Split(b, []byte("\n")) {
		indent := len(line) - len(bytes.TrimLeft(line, " "))
		open := bytes.Count(line, []byte("[")) + bytes.Count(line, []byte("{"))
		dashes := bytes.Count(line, []byte("- ")) + bytes.Count(line, []byte("? "))
		if indent > 8*maxDepth || open > 64 || dashes > 64 {
			return &Error{File: name, Line: i + 1, Column: 1, Problem: deep}
		}
		if len(line) > maxLine {
			problem := fmt.Sprintf("a line of %d bytes, at most %d", len(line), maxLine)
			return &Error{File: name, Line: i + 1, Column: maxLine + 1, Problem: problem}
		}
	}
	if bytes.Count(b, []byte("["))+bytes.Count(b, []byte("{")) > 4096 {
		return &Error{File: name, Line: 1, Column: 1, Problem: deep}
	}
	return nil
}

func located(name string, err error) error {
	e := &Error{File: name, Problem: err.Error()}
	var y yaml.Error
	if errors.As(err, &y) {
		e.Problem = y.GetMessage()
		if strings.Contains(e.Problem, "character '\t'") {
			e.Problem = "found a tab: indent with spaces"
		}
		if strings.HasPrefix(e.Problem, "mapping key ") && strings.Contains(e.Problem, " already defined") {
			e.Problem += ": write the key once, and put all its settings under it"
		}
		if t := y.GetToken(); t != nil && t.Position != nil {
			e.Line, e.Column = t.Position.Line, t.Position.Column
		}
	}
	return e
}

// checker validates a decoded document and collects the errors.
type checker struct {
	*document
	found []error
}

// must records an error for the field unless ok is true. If the file omits the field, the error has the position of
// the field's nearest ancestor.
func (c *checker) must(ok bool, field, format string, args ...any) {
	if ok {
		return
	}
	e := &Error{File: c.file, Field: field, Problem: fmt.Sprintf(format, args...)}
	if !c.has(field) {
		e.Problem = missing(e.Problem)
	}
	e.Line, e.Column = c.place(field)
	c.found = append(c.found, e)
}

// missing rewords a validation message about an empty value for the case that the user has omitted the field. A message
// about a default value is returned unchanged.
func missing(problem string) string {
	for _, empty := range []string{`"", `, `"": `, "0, "} {
		if rest, ok := strings.CutPrefix(problem, empty); ok {
			return "missing: " + rest
		}
	}
	if strings.HasPrefix(problem, `"" `) {
		return "missing: " + problem
	}
	return problem
}
