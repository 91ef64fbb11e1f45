package evidence

import (
	_ "embed"
	"html/template"
	"io"
	"slices"
	"strings"
	"time"
)

//go:embed page.html.tmpl
var pageText string

var page = template.Must(template.New("page").Funcs(template.FuncMap{
	"time":  func(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05.000 UTC") },
	"join":  strings.Join,
	"class": func(r CheckResult) string { return string(r) },
}).Parse(pageText))

// Page writes the report as a self-contained HTML page. checked is a sentence that describes the verification.
func Page(w io.Writer, r Report, checked string) error {
	title := "Records of moves, failovers and drills"
	// A single acceptance report comes first, and the other records are its evidence.
	isReport := func(c Checked) bool { return c.Kind == Acceptance }
	if i := slices.IndexFunc(r.Records, isReport); i >= 0 && !slices.ContainsFunc(r.Records[i+1:], isReport) {
		title = "Acceptance report of site " + r.Records[i].Site
		r.Records = slices.Concat(r.Records[i:i+1], r.Records[:i], r.Records[i+1:])
	}
	return page.Execute(w, struct {
		Report
		Sound          bool
		Title, Checked string
		Sections       []section
	}{r, r.Sound(), title, checked, sections})
}

// section is the heading of a Topic.
type section struct {
	Topic   Topic
	Heading string
}

var sections = []section{
	{TopicSite, "Site"}, {TopicBay, "Bays"}, {TopicGuest, "Guests"}, {TopicDrill, "Drills"}, {TopicAlarm, "Alarms"},
	{TopicDoctor, "Checks of the hosts"},
}
