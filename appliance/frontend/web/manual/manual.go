// Package manual renders the documentation as HTML.
//
// A page's name is the path of its file without ".md". Headings have the same anchors as on GitHub. A table row that
// starts with a code span has that span's text as its anchor, so that an alarm can link to its remedy.
package manual

import (
	"bytes"
	"fmt"
	"html/template"
	"io/fs"
	"path"
	"regexp"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	table "github.com/yuin/goldmark/extension/ast"
	"github.com/yuin/goldmark/text"
)

// Page is a rendered page.
type Page struct {
	Title string
	HTML  template.HTML
}

// markdown omits raw HTML and dangerous URLs. It aligns no cell, because the page's policy forbids style attributes.
var markdown = goldmark.New(goldmark.WithExtensions(
	extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignNone))))

// scrollable lets a keyboard reach the blocks that can be wider than the screen. All other "<" are escaped.
var scrollable = strings.NewReplacer("<pre>", `<pre tabindex="0">`)

// Render renders the named page of files. prefix is the URL path below which the pages are served, with a final slash.
func Render(files fs.FS, name, prefix string) (Page, error) {
	source, err := fs.ReadFile(files, name+".md")
	if err != nil {
		return Page{}, err
	}
	p := Page{Title: name}
	root := markdown.Parser().Parse(text.NewReader(source))
	anchors := map[string]int{}
	var outside []ast.Node
	_ = ast.Walk(root, func(n ast.Node, entering bool) (ast.WalkStatus, error) { // the function returns no error
		if !entering {
			return ast.WalkContinue, nil
		}
		switch n := n.(type) {
		case *ast.Heading:
			title := plain(n, source)
			if n.Level == 1 {
				p.Title = title
			}
			setAnchor(n, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(title), ""), " ", "-"), anchors)
		case *table.TableRow:
			if code, ok := n.FirstChild().FirstChild().(*ast.CodeSpan); ok && oneWord.MatchString(plain(code, source)) {
				setAnchor(n, plain(code, source), anchors)
			}
			labelCells(n, source)
		case *ast.Link:
			if n.Destination = resolve(files, name, prefix, n.Destination); n.Destination == nil {
				outside = append(outside, n)
			}
		case *ast.Image:
			n.Destination = resolve(files, name, prefix, n.Destination)
		}
		return ast.WalkContinue, nil
	})
	for _, link := range outside {
		for link.HasChildren() {
			link.Parent().InsertBefore(link.Parent(), link, link.FirstChild())
		}
		link.Parent().RemoveChild(link.Parent(), link)
	}
	var html bytes.Buffer
	if err := markdown.Renderer().Render(&html, source, root); err != nil {
		return Page{}, fmt.Errorf("render page %s: %w", name, err)
	}
	p.HTML = template.HTML(scrollable.Replace(html.String()))
	return p, nil
}

var (
	punctuation = regexp.MustCompile(`[^a-z0-9 _-]`)
	oneWord     = regexp.MustCompile(`^[\w./-]+$`)
)

// setAnchor gives n an ID. It numbers the repetitions of an ID, which used counts.
func setAnchor(n ast.Node, id string, used map[string]int) {
	if used[id]++; used[id] > 1 {
		id = fmt.Sprintf("%s-%d", id, used[id]-1)
	}
	n.SetAttributeString("id", []byte(id))
}

// labelCells copies the column headings into the cells of a row. A phone shows the cells one below the other.
func labelCells(row *table.TableRow, source []byte) {
	head := row.Parent().FirstChild().FirstChild()
	for cell := row.FirstChild(); cell != nil && head != nil; cell, head = cell.NextSibling(), head.NextSibling() {
		if label := plain(head, source); label != "" && cell.HasChildren() {
			cell.SetAttributeString("data-label", []byte(label))
		}
	}
}

// plain returns the text of n without its markup.
func plain(n ast.Node, source []byte) (s string) {
	if t, ok := n.(*ast.Text); ok {
		return string(t.Value(source))
	}
	for c := n.FirstChild(); c != nil; c = c.NextSibling() {
		s += plain(c, source)
	}
	return s
}

// resolve returns the URL of a link on the named page. It returns nil for a file of the source code, which the program
// does not contain.
func resolve(files fs.FS, page, prefix string, link []byte) []byte {
	target, anchor, hasAnchor := strings.Cut(string(link), "#")
	if target == "" || strings.Contains(target, ":") {
		return link
	}
	target = path.Join(path.Dir(page), target)
	if _, err := fs.Stat(files, target); err != nil {
		return nil
	}
	url := prefix + strings.TrimSuffix(target, ".md")
	if hasAnchor {
		url += "#" + anchor
	}
	return []byte(url)
}
