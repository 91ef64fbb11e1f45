package config

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"
)

// maxList is the maximum number of entries in any YAML list or map.
const maxList = 1024

// document records which fields a YAML file contains and where they are, for defaults and error positions.
type document struct {
	file string
	at   map[string]*token.Position // position of each field in the file, keyed by its YAML path
}

// fill decodes the YAML node n into v and records the position of each field. It is stricter than the YAML
// library's decoder. It rejects values of the wrong type (a fraction for an integer, a number for a string, null
// for a default). It also rejects anchors and aliases, which could expand a small file into a huge one.
func (d *document) fill(v reflect.Value, n ast.Node, path string) *Error {
	switch n := n.(type) {
	case *ast.AnchorNode, *ast.AliasNode, *ast.MergeKeyNode, *ast.TagNode:
		return d.valueError(n, path, "anchors, aliases and tags are not supported: write the value out")
	case *ast.NullNode:
		return d.valueError(n, path, "no value: give one, or leave the field out")
	}
	switch v.Kind() {
	case reflect.Struct:
		return d.fillStruct(v, n, path)
	case reflect.Slice:
		return d.fillList(v, n, path)
	case reflect.Map:
		return d.fillMap(v, n, path)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return d.fill(v.Elem(), n, path)
	}
	return d.fillScalar(v, n, path)
}

func (d *document) fillScalar(v reflect.Value, n ast.Node, path string) *Error {
	text := n.GetToken().Value
	switch v.Kind() {
	case reflect.Int:
		whole, err := strconv.Atoi(text)
		if _, is := n.(*ast.IntegerNode); !is || err != nil || strconv.Itoa(whole) != text {
			return d.valueError(n, path, "want a whole number in plain digits, without a unit")
		}
		v.SetInt(int64(whole))
	case reflect.Bool:
		b, is := n.(*ast.BoolNode)
		if !is {
			return d.valueError(n, path, "want true or false")
		}
		v.SetBool(b.Value)
	case reflect.String:
		switch n := n.(type) {
		case *ast.StringNode:
			text = n.Value
		case *ast.LiteralNode:
			text = n.Value.Value
		default:
			return d.valueError(n, path, "want text; put it in quotes if it looks like something else")
		}
		if i := strings.IndexFunc(text, unprintable); i >= 0 {
			return d.valueError(n, path, fmt.Sprintf("%+q has an unprintable character at byte %d", text, i))
		}
		v.SetString(text)
	}
	return nil
}

// unprintable reports whether r is rejected in strings. Control characters could forge log lines or truncate a
// path. U+FFFD is rejected because invalid UTF-8 decodes to it.
func unprintable(r rune) bool { return !strconv.IsPrint(r) || r == utf8.RuneError }

func (d *document) fillList(v reflect.Value, n ast.Node, path string) *Error {
	list, ok := n.(*ast.SequenceNode)
	if !ok {
		return d.valueError(n, path, "want a list")
	}
	if len(list.Values) > maxList {
		return d.valueError(n, path, fmt.Sprintf("a list of %d entries, at most %d", len(list.Values), maxList))
	}
	v.Set(reflect.MakeSlice(v.Type(), len(list.Values), len(list.Values)))
	for i, e := range list.Values {
		at := fmt.Sprintf("%s[%d]", path, i)
		d.at[at] = e.GetToken().Position
		if err := d.fill(v.Index(i), e, at); err != nil {
			return err
		}
	}
	return nil
}

// pairsOf returns the key-value pairs of a YAML mapping, or false if n is not a mapping.
func pairsOf(n ast.Node) ([]*ast.MappingValueNode, bool) {
	switch n := n.(type) {
	case *ast.MappingNode:
		return n.Values, true
	case *ast.MappingValueNode:
		return []*ast.MappingValueNode{n}, true
	}
	return nil, false
}

// fillMap decodes a YAML mapping whose keys are names chosen by the user.
func (d *document) fillMap(v reflect.Value, n ast.Node, path string) *Error {
	pairs, ok := pairsOf(n)
	if !ok {
		return d.valueError(n, path, "want names with values, such as {process: br-process}")
	}
	if len(pairs) > maxList {
		return d.valueError(n, path, fmt.Sprintf("%d names, at most %d", len(pairs), maxList))
	}
	v.Set(reflect.MakeMapWithSize(v.Type(), len(pairs)))
	for _, p := range pairs {
		key, ok := p.Key.(*ast.StringNode)
		if !ok {
			return d.keyError(p.Key, path, "want a name; put it in quotes if it looks like something else")
		}
		at := path + "." + key.Value
		if _, twice := d.at[at]; twice {
			return d.keyError(key, path, fmt.Sprintf("%q appears twice", key.Value))
		}
		d.at[at] = placeOf(key, p.Value)
		value := reflect.New(v.Type().Elem()).Elem()
		if err := d.fill(value, p.Value, at); err != nil {
			return err
		}
		v.SetMapIndex(reflect.ValueOf(key.Value), value)
	}
	return nil
}

func (d *document) fillStruct(v reflect.Value, n ast.Node, path string) *Error {
	pairs, ok := pairsOf(n)
	if !ok {
		return d.valueError(n, path, "want fields, each written as `name: value`")
	}
	fields := fieldsOf(v)
	for _, p := range pairs {
		key, ok := p.Key.(*ast.StringNode)
		if !ok {
			return d.keyError(p.Key, path, "want the name of a field; anchors and aliases are not supported")
		}
		at := path + "." + key.Value
		field, known := fields[key.Value]
		if !known {
			valid := strings.Join(slices.Sorted(maps.Keys(fields)), ", ")
			return d.keyError(key, path, fmt.Sprintf("unknown field %q, want one of %s", key.Value, valid))
		}
		if _, twice := d.at[at]; twice {
			return d.keyError(key, path, fmt.Sprintf("field %q appears twice", key.Value))
		}
		d.at[at] = placeOf(key, p.Value)
		if err := d.fill(field, p.Value, at); err != nil {
			return err
		}
	}
	return nil
}

// placeOf returns the position in the YAML file to report in an error about a field. For a scalar, it is the position
// of the value. For a list or mapping, which starts on another line, it is the position of the key.
func placeOf(key *ast.StringNode, value ast.Node) *token.Position {
	if _, simple := value.(ast.ScalarNode); simple {
		return value.GetToken().Position
	}
	return key.GetToken().Position
}

// fieldsOf returns the fields of the struct v, keyed by their YAML names.
func fieldsOf(v reflect.Value) map[string]reflect.Value {
	fields := map[string]reflect.Value{}
	for i := range v.NumField() {
		fields[v.Type().Field(i).Tag.Get("yaml")] = v.Field(i)
	}
	return fields
}

// valueError returns an error positioned at the value of the field at path.
func (d *document) valueError(n ast.Node, path, problem string) *Error {
	at := d.at[path]
	if at == nil { // the whole document
		at = n.GetToken().Position
	}
	return &Error{File: d.file, Line: at.Line, Column: at.Column, Field: path, Problem: problem}
}

// keyError returns an error positioned at a key of the mapping at path.
func (d *document) keyError(key ast.Node, path, problem string) *Error {
	at := key.GetToken().Position
	return &Error{File: d.file, Line: at.Line, Column: at.Column, Field: path, Problem: problem}
}

// has reports whether the file contains the field.
func (d *document) has(field string) bool { return d.at[field] != nil }

// place returns the position of the field or, if the file omits the field, of its nearest ancestor.
func (d *document) place(field string) (line, column int) {
	for ; field != ""; field = parent(field) {
		if p := d.at[field]; p != nil {
			return p.Line, p.Column
		}
	}
	return 1, 1
}

func parent(field string) string {
	for i := len(field) - 1; i > 0; i-- {
		if field[i] == '.' || field[i] == '[' {
			return field[:i]
		}
	}
	return ""
}
