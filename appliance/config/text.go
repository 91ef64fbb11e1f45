package config

import (
	"bytes"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/goccy/go-yaml/ast"
)

// plainText removes a byte order mark and converts line endings to LF. The YAML parser counts CR LF as two lines,
// so its errors would otherwise have wrong line numbers.
func plainText(name string, b []byte) ([]byte, error) {
	if utf16(b) {
		return nil, &Error{File: name, Line: 1, Column: 1, Problem: "the text is UTF-16: save it as UTF-8"}
	}
	b = bytes.TrimPrefix(b, []byte("\xef\xbb\xbf")) // some editors write a BOM; YAML 1.2, 5.2, allows it
	b = bytes.ReplaceAll(b, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(b, []byte("\r"), []byte("\n")), nil
}

// utf16 reports whether b is UTF-16 text. It detects a byte order mark, or the zero byte of a leading ASCII
// character.
func utf16(b []byte) bool {
	return bytes.HasPrefix(b, []byte("\xff\xfe")) || bytes.HasPrefix(b, []byte("\xfe\xff")) || len(b) >= 2 &&
		(b[0] == 0) != (b[1] == 0)
}

// typographic rejects the typographic spaces, dashes and quotes that word processors, mail programs and web pages
// substitute for YAML syntax. The parser treats them as letters and would report a misleading error. They are
// allowed in comments.
func typographic(name string, b []byte) error {
	line := 0
	for text := range strings.Lines(string(b)) {
		line++
		text, _, _ = strings.Cut(" "+text, " #") // strip a comment, even one at the start of the line
		text = text[min(1, len(text)):]
		for i, r := range text {
			problem := ""
			switch {
			case r != ' ' && unicode.Is(unicode.Zs, r):
				problem = fmt.Sprintf("a no-break space or other special blank (U+%04X): write a plain space", r)
			case strings.ContainsRune("‐‑‒–—−", r) && strings.TrimSpace(text[:i]) == "":
				problem = fmt.Sprintf("a typographic dash (U+%04X): write -", r)
			case strings.ContainsRune("“”„‘’‚", r) && valueBegins(text[:i]):
				problem = fmt.Sprintf("a typographic quote (U+%04X): write \" or '", r)
			default:
				continue
			}
			return &Error{File: name, Line: line, Column: utf8.RuneCountInString(text[:i]) + 1, Problem: problem}
		}
	}
	return nil
}

// valueBegins reports whether a YAML value can start after the given prefix of a line.
func valueBegins(prefix string) bool {
	prefix = strings.TrimSpace(prefix)
	return prefix == "" || strings.ContainsRune(":-[{,", rune(prefix[len(prefix)-1]))
}

// content returns the bodies of the non-empty documents. The parser also returns a document for a directive
// (%YAML 1.2) and for an end marker.
func content(docs []*ast.DocumentNode) (list []ast.Node) {
	for _, d := range docs {
		switch d.Body.(type) {
		case nil, *ast.DirectiveNode, *ast.CommentGroupNode:
		default:
			list = append(list, d.Body)
		}
	}
	return list
}

// list joins words with commas and puts the conjunction last before the final word, as in "a, b or c".
func list(words []string, last string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:len(words)-1], ", ") + " " + last + " " + words[len(words)-1]
}
