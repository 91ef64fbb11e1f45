package importer

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// node is an element, an attribute (its name starts with @) or the text of an element (its name is textName).
//
// The methods that return a node or its value mark it as taken, unless their documentation excludes that. Whatever
// is not marked at the end of an import is reported or refused; see importer.account. All methods accept a nil node.
type node struct {
	name, value string
	line        int
	parent      *node
	children    []*node
	taken       bool
}

const textName = "text()"

// maxDepth is the maximum nesting of elements. A chain of backing files adds one level for each file.
const maxDepth = 32

// parseXML returns the root element of an XML document. Names keep their namespace prefixes.
func parseXML(text []byte) (*node, error) {
	d := xml.NewDecoder(bytes.NewReader(text))
	document := &node{}
	open, depth := document, 0
	for {
		line, _ := d.InputPos()
		token, err := d.RawToken()
		if errors.Is(err, io.EOF) && open == document && len(document.children) == 1 {
			root := document.children[0]
			root.parent, root.taken = nil, true
			return root, nil
		}
		if errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("line %d: want exactly one complete root element", line)
		}
		if err != nil {
			return nil, fmt.Errorf("%.200w", err)
		}
		switch t := token.(type) {
		case xml.StartElement:
			if depth++; depth > maxDepth {
				return nil, fmt.Errorf("line %d: nested more than %d levels deep", line, maxDepth)
			}
			open = open.add(qualified(t.Name), "", line)
			for _, a := range t.Attr {
				if a.Name.Space != "xmlns" && a.Name.Local != "xmlns" {
					open.add("@"+qualified(a.Name), a.Value, line)
				}
			}
		case xml.EndElement:
			if open == document || open.name != qualified(t.Name) {
				return nil, fmt.Errorf("line %d: </%.60s> closes no open element", line, qualified(t.Name))
			}
			open, depth = open.parent, depth-1
		case xml.CharData:
			if value := strings.TrimSpace(string(t)); value != "" && open != document {
				open.add(textName, value, line)
			}
		}
	}
}

func qualified(n xml.Name) string { return strings.TrimPrefix(n.Space+":"+n.Local, ":") }

func (n *node) add(name, value string, line int) *node {
	c := &node{name: name, value: value, line: line, parent: n}
	n.children = append(n.children, c)
	return c
}

// path returns the names from the root element's child down to n, such as devices/disk/@type.
func (n *node) path() string {
	if n.parent == nil || n.parent.parent == nil {
		return n.name
	}
	return n.parent.path() + "/" + n.name
}

// element returns the name of n in messages: its path, or for a text the path of its element.
func (n *node) element() string {
	return fmt.Sprintf("%.120s", strings.TrimSuffix(n.path(), "/"+textName))
}

// take marks the XML node n and its ancestors as used by the import, and returns n.
func (n *node) take() *node {
	for at := n; at != nil; at = at.parent {
		at.taken = true
	}
	return n
}

// takeAll marks the XML node n and all its descendants as handled. Call it when a note or an error already covers the
// whole subtree.
func (n *node) takeAll() {
	if n.take() != nil {
		for _, c := range n.children {
			c.takeAll()
		}
	}
}

// list returns the child nodes with the given name. It does not mark them as used by the import.
func (n *node) list(name string) (found []*node) {
	if n != nil {
		for _, c := range n.children {
			if c.name == name {
				found = append(found, c)
			}
		}
	}
	return found
}

// find returns the first XML node at a path below n, or nil. It does not mark the node as used by the import.
func (n *node) find(path string) *node {
	for name := range strings.SplitSeq(path, "/") {
		found := n.list(name)
		if len(found) == 0 {
			return nil
		}
		n = found[0]
	}
	return n
}

// leaf returns the node that holds the value of an attribute or element, or n if it has no text.
func (n *node) leaf() *node {
	if text := n.find(textName); text != nil {
		return text
	}
	return n
}

// peek returns the value of the attribute or the text of the element at a path, or "". It does not mark the value as
// used by the import.
func (n *node) peek(path string) string {
	if found := n.find(path).leaf(); found != nil {
		return found.value
	}
	return ""
}

// get returns the value of the attribute or the text of the element at a path, and marks it as used by the import.
func (n *node) get(path string) string {
	n.find(path).leaf().take()
	return n.peek(path)
}

// is reports whether the XML path exists and has one of the given values. Only in that case does it mark the value as
// used by the import.
func (n *node) is(path string, values ...string) bool {
	return slices.Contains(values, n.peek(path)) && n.find(path).leaf().take() != nil
}

// where returns the first child with the given name whose attribute has the given value, and marks that attribute as
// used by the import.
func (n *node) where(name, attribute, value string) *node {
	for _, c := range n.list(name) {
		if c.is(attribute, value) {
			return c
		}
	}
	return nil
}

// IsLibvirt reports whether text is XML, that is, whether it starts with a tag.
func IsLibvirt(text []byte) bool {
	return bytes.HasPrefix(bytes.TrimLeft(text, "\ufeff \t\r\n"), []byte("<"))
}
