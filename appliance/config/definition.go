package config

import (
	"errors"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
)

// ParseGuest reads a guest's own definition, with the fields of the site file's guests, and
// checks it against the site. name is the file's, for errors; others are the site's other guests,
// whose MACs and disks it must not have.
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
			continue // the log says what is to be done about that
		}
		for _, p := range o.AllPorts() {
			seen["mac "+strings.ToLower(p.MAC)] = "guest " + o.Name
		}
		for _, disk := range o.Disks {
			if disk.Kind != DiskCD {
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

// ReadTree reads any YAML document of fields, for files of other programs. Aliases are refused:
// they could make a small file a large tree.
func ReadTree(name string, b []byte) (map[string]any, error) {
	_, body, err := parse(name, b)
	if err != nil {
		return nil, err
	}
	var a aliases
	ast.Walk(&a, body)
	if a.found != nil {
		at := a.found.GetToken().Position
		return nil, &Error{Kind: "file", File: name, Line: at.Line, Column: at.Column, Problem: "anchors and aliases are not read: write the value out"}
	}
	var tree map[string]any
	if err := yaml.NodeToValue(body, &tree); err != nil {
		return nil, located(name, err)
	}
	return tree, nil
}

// aliases finds the first one.
type aliases struct{ found ast.Node }

// Visit implements ast.Visitor.
func (a *aliases) Visit(n ast.Node) ast.Visitor {
	if _, is := n.(*ast.AliasNode); is && a.found == nil {
		a.found = n
	}
	return a
}
