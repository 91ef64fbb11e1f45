package audit

import (
	_ "embed"
	"html/template"
	"io"
	"strings"
	"time"
)

//go:embed page.html.tmpl
var pageText string

var page = template.Must(template.New("page").Funcs(template.FuncMap{
	"time": func(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05.000 UTC") },
	"join": strings.Join,
}).Parse(pageText))

// Page writes the report as a self-contained HTML page. checked is a sentence that describes the verification.
func Page(w io.Writer, r Report, checked string) error {
	return page.Execute(w, struct {
		Report
		Sound   bool
		Checked string
	}{r, r.Sound(), checked})
}
