package config

import (
	"errors"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
)

// ParseGuest parses a guest definition and validates it against the site. A definition has the same fields as an
// entry of Site.Guests. name is the file name used in errors. others are the site's other guests, whose MAC
// addresses and disks the new guest must not reuse.
func (s Site) ParseGuest(name string, b []byte, others []Guest) (Guest, error) {
	var g Guest
	d, err := decode(name, b, &g)
	if err != nil {
		return Guest{}, withKind("definition", err)
	}
	s.Guests = append([]Guest{g}, others...)
	s.guestDefaults(&g, "$", d.has)
	c := checker{document: d}
	seen := map[string]string{}
	for _, o := range others {
		if o.Name == g.Name {
			continue // skip a guest with the same name, because the cluster decides how to handle that conflict
		}
		for _, p := range o.AllPorts() {
			seen["mac "+strings.ToLower(p.MAC)] = "guest " + o.Name
		}
		for _, disk := range o.Disks {
			if !disk.ReadOnly() {
				seen["disk "+disk.Path] = "guest " + o.Name
			}
		}
	}
	c.guest("$", g, s, seen)
	if err := errors.Join(c.found...); err != nil {
		return Guest{}, withKind("definition", err)
	}
	return g, nil
}

// withKind sets the Kind of each *Error in err, and returns err.
func withKind(kind string, err error) error {
	if joined, is := err.(interface{ Unwrap() []error }); is {
		for _, one := range joined.Unwrap() {
			withKind(kind, one)
		}
	}
	if e, is := err.(*Error); is {
		e.Kind = kind
	}
	return err
}

// ReadTree parses an arbitrary YAML mapping, such as a file of another program. It rejects aliases, which could
// expand a small file into a huge tree.
func ReadTree(name string, b []byte) (map[string]any, error) {
	_, body, err := parse(name, b)
	if err != nil {
		return nil, err
	}
	var a aliases
	ast.Walk(&a, body)
	if a.found != nil {
		at := a.found.GetToken().Position
		return nil, &Error{
			Kind:    "file",
			File:    name,
			Line:    at.Line,
			Column:  at.Column,
			Problem: "anchors and aliases are not supported: write the value out",
		}
	}
	var tree map[string]any
	if err := yaml.NodeToValue(body, &tree); err != nil {
		return nil, located(name, err)
	}
	return tree, nil
}

// aliases is an ast.Visitor that finds the first YAML alias.
type aliases struct{ found ast.Node }

// Visit implements ast.Visitor.
func (a *aliases) Visit(n ast.Node) ast.Visitor {
	if _, is := n.(*ast.AliasNode); is && a.found == nil {
		a.found = n
	}
	return a
}
