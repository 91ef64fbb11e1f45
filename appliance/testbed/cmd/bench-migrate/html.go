package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"path/filepath"

	"bumpless/appliance/testbed/rows"
)

//go:embed bench.html.tmpl
var pageText string

const pageName = "migrate.html"

// Chart dimensions in pixels. The page has one row of charts for each combination of workload, link and budget. Each
// chart (panel) has one bar per migration method.
const (
	sceneWidth, nameWidth = 1140, 130
	panels                = 4
	panelWidth            = (sceneWidth - nameWidth) / panels
	barsWidth             = panelWidth - 80 // the remaining width is for the value labels
	headHeight            = 24
	rowHeight, barHeight  = 20, 12
	baseline              = 10 // offset of a label's baseline from the top of its bar
)

type page struct {
	GuestMiB int
	Totals   struct {
		Switchovers, Overruns  int
		Corrupt, NativeCorrupt uint64
	}
	Scenes []drawing
	Rows   []Row
}

// drawing is the row of charts for one combination of workload, link and budget, ready to be written as SVG.
type drawing struct {
	Title         string
	Width, Height int
	Names         []label
	Panels        []panel
}

type panel struct {
	X       float64
	Title   string
	Bars    []bar
	Missing []label
	Limit   *label
}

type label struct {
	X, Y float64
	Text string
}

type bar struct {
	X, Y, W, H        float64
	Class, Text, Tip  string
	TextX, TextY      float64
	Spread            bool
	Low, High, Middle float64
}

// writePage writes migrate.html, a self-contained page without scripts.
func writePage(dir string, measured []Row) error {
	b, err := render(measured)
	if err != nil {
		return fmt.Errorf("draw the plots: %w", err)
	}
	return rows.Replace(filepath.Join(dir, pageName), b)
}

func render(rows []Row) ([]byte, error) {
	t, err := template.New("bench").Funcs(template.FuncMap{
		"f":    func(x float64) string { return fmt.Sprintf("%.1f", x) },
		"mb":   func(n int64) string { return fmt.Sprintf("%.1f", float64(n)/1e6) },
		"link": linkName,
	}).Parse(pageText)
	if err != nil {
		return nil, err
	}
	p := page{GuestMiB: guestMiB, Rows: rows}
	n := count(rows)
	p.Totals.Switchovers, p.Totals.Overruns, p.Totals.Corrupt, p.Totals.NativeCorrupt = n.switchovers, n.overruns,
		n.corrupt, n.nativeCorrupt
	for _, c := range compare(rows) {
		p.Scenes = append(p.Scenes, c.draw())
	}
	var b bytes.Buffer
	err = t.Execute(&b, p)
	return b.Bytes(), err
}

func (c comparison) draw() drawing {
	d := drawing{
		Title:  fmt.Sprintf("%s, link %s, budget %d ms", c.load, linkName(c.linkBitsPerS, c.rttMs), c.budgetMs),
		Width:  sceneWidth,
		Height: headHeight + rowHeight*len(c.methods),
	}
	for i, m := range c.methods {
		d.Names = append(d.Names, label{Y: barTop(i) + baseline, Text: m.method})
	}
	d.Panels = []panel{
		c.panel(0, "total time, s", "%.2f", 1, 0, func(s summary) spread { return s.total }),
		c.panel(1, "blackout, ms", "%.0f", 1, float64(c.budgetMs), func(s summary) spread { return s.blackout }),
		c.panel(2, "stop, ms", "%.0f", 1, float64(c.budgetMs), func(s summary) spread { return s.stop }),
		c.panel(3, "link, MB", "%.1f", 1e-6, 0, func(s summary) spread { return s.linkBytes }),
	}
	return d
}

func barTop(i int) float64 { return float64(headHeight + rowHeight*i + (rowHeight-barHeight)/2) }

// panel draws one metric for all methods. limit is the position of the budget line, or 0 for no line.
func (c comparison) panel(column int, title, format string, unit, limit float64, of func(summary) spread) panel {
	left := float64(nameWidth + column*panelWidth)
	most := limit
	for _, m := range c.methods {
		most = max(most, of(m).max*unit)
	}
	x := func(v float64) float64 { return left + barsWidth*v/max(most, 1e-9) }
	p := panel{X: left, Title: title}
	if limit > 0 {
		p.Limit = &label{X: x(limit), Text: fmt.Sprintf("budget: "+format, limit)}
	}
	for i, m := range c.methods {
		s, top := of(m), barTop(i)
		if s.n == 0 {
			p.Missing = append(p.Missing, label{left + 4, top + baseline, m.outcome()})
			continue
		}
		v := s.median * unit
		p.Bars = append(p.Bars,
			bar{
				X:      left,
				Y:      top,
				W:      x(v) - left,
				H:      barHeight,
				Class:  class(m.method),
				Text:   fmt.Sprintf(format, v),
				Tip:    m.method + ": " + s.text(format, unit),
				TextX:  x(s.max*unit) + 4,
				TextY:  top + baseline,
				Spread: s.n > 1,
				Low:    x(s.min * unit),
				High:   x(s.max * unit),
				Middle: top + barHeight/2,
			})
	}
	return p
}

func class(method string) string {
	switch {
	case isNative(method):
		return "qemu"
	case method == defaultPolicy:
		return "default"
	}
	return "ours"
}
