package audit

import (
	_ "embed"
	"fmt"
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
	"num": func(f any) string {
		if p, ok := f.(*float64); ok {
			f = *p
		}
		return fmt.Sprintf("%.4g", f)
	},
	"ms": func(f *float64) string {
		if f == nil {
			return "sends too seldom"
		}
		return fmt.Sprintf("%.1f ms", *f)
	},
}).Parse(pageText))

// Page writes the report as a self-contained HTML page. checked is a sentence that describes the verification.
func Page(w io.Writer, r Report, checked string) error {
	return page.Execute(w, struct {
		Report
		Sound   bool
		Checked string
	}{r, r.Sound(), checked})
}
