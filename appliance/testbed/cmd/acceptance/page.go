package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"os"

	"bumpless/appliance/testbed/refsite"
)

//go:embed page.html.tmpl
var pageTemplate string

// page is the data of the HTML page.
type page struct {
	Result
	Name  string
	Lanes []lane
}

// lane shows when, and from which host, one guest published.
type lane struct {
	Guest string
	Spans []span
}

// span is a time during which a guest published from one host without a restart, in seconds since the start.
type span struct {
	Host       string
	FromS, ToS float64
}

// writePage writes the timeline as one HTML file without scripts.
func (s *story) writePage(path string, r Result) error {
	p, c := page{Result: r, Name: s.options.name()}, s.capture()
	for _, guest := range refsite.Guests {
		l, seen := lane{Guest: guest}, c.reports[guest]
		for i, x := range seen {
			if i == 0 || x.Source != seen[i-1].Source || x.At.Sub(seen[i-1].At) > c.budget {
				l.Spans = append(l.Spans, span{Host: x.Source, FromS: s.seconds(x.At)})
			}
			l.Spans[len(l.Spans)-1].ToS = s.seconds(x.At)
		}
		p.Lanes = append(p.Lanes, l)
	}
	percent := func(seconds float64) template.CSS { return template.CSS(fmt.Sprintf("%.3f%%", 100*seconds/r.TookS)) }
	t, err := template.New("page").Funcs(template.FuncMap{
		"percent": percent,
		"minus":   func(a, b float64) float64 { return a - b },
	}).Parse(pageTemplate)
	if err != nil {
		return err
	}
	var html bytes.Buffer
	if err := t.Execute(&html, p); err != nil {
		return fmt.Errorf("write the timeline: %w", err)
	}
	return os.WriteFile(path, html.Bytes(), 0o644)
}
