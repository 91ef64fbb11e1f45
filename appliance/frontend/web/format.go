package web

import (
	"fmt"
	"html/template"
	"math"
	"reflect"
	"strings"
	"time"
	"unicode"

	"bumpless/appliance/api"
)

// funcs holds the functions of all templates.
var funcs = template.FuncMap{
	"symbol":   symbol,
	"when":     when,
	"prose":    prose,
	"sentence": sentence,
	"count":    api.Count[int],
	"mib":      mib,
	"meter":    newMeter,
	"list":     list,
}

const (
	circle     = `<circle cx="10" cy="10" r="8"/>`
	symbolForm = `<svg class="symbol %s" viewBox="0 0 20 20" role="img" aria-label="%s">%s</svg>`
)

// symbols holds the label and the drawing of each symbol. A priority has a shape and a number as well as a colour.
var symbols = map[string][2]string{
	"urgent":  {"Urgent", `<rect x="1.5" y="1.5" width="17" height="17" rx="2"/><text x="10" y="14">1</text>`},
	"high":    {"High priority", `<path d="M10 1.5 19.3 18H.7z"/><text x="10" y="16">2</text>`},
	"low":     {"Low priority", `<path d="M10 .5 19.5 10 10 19.5.5 10z"/><text x="10" y="14">3</text>`},
	"fine":    {"OK", circle + `<path d="m6.5 10.3 2.4 2.4 4.6-5"/>`},
	"caution": {"Caution", circle + `<path d="M10 5.8v5m0 3.2v.1"/>`},
	"busy":    {"In progress", circle + `<path d="M10 5.5V10l3 2"/>`},
	"unknown": {"Unknown", `<circle cx="10" cy="10" r="8" stroke-dasharray="2 3"/><text x="10" y="14">?</text>`},
}

// symbol returns the symbol of a priority or a state. It returns the symbol "unknown" for a name that symbols lacks.
func symbol(kind any) template.HTML {
	name := fmt.Sprint(kind)
	if _, known := symbols[name]; !known {
		name = "unknown"
	}
	return template.HTML(fmt.Sprintf(symbolForm, name, symbols[name][0], symbols[name][1]))
}

// when shows a time in milliseconds since 1970, in UTC. It leaves out today's date.
func when(ms int64) template.HTML {
	if ms == 0 {
		return "unknown"
	}
	t, layout := time.UnixMilli(ms).UTC(), "2 Jan 2006, 15:04"
	if t.Format(time.DateOnly) == time.Now().UTC().Format(time.DateOnly) {
		layout = time.TimeOnly
	}
	return template.HTML(fmt.Sprintf(`<time datetime="%s">%s</time>`, t.Format(time.RFC3339), t.Format(layout)))
}

// prose escapes text, and shows its parts in backquotes as code. It replaces control characters, which could reorder
// the text around them.
func prose(text string) template.HTML {
	parts := strings.Split(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && !unicode.IsSpace(r) || unicode.Is(unicode.Bidi_Control, r) {
			return unicode.ReplacementChar
		}
		return r
	}, text), "`")
	var b strings.Builder
	for i, part := range parts {
		switch part = template.HTMLEscapeString(part); {
		case i%2 == 0:
			b.WriteString(part)
		case i == len(parts)-1:
			b.WriteString("`" + part)
		default:
			b.WriteString("<code>" + part + "</code>")
		}
	}
	return template.HTML(b.String())
}

// firstWords lists the words that sentence capitalises. Any other word could be a name, whose case matters.
var firstWords = strings.Fields("a all an another at both cannot each every guest guests host hosts if it its no none " +
	"not nothing one only the there this too your bay acknowledged: shelved: unshelved: without would move dry")

// sentence is like prose, and turns a message of the daemon into a sentence.
func sentence(text string) template.HTML {
	if text = strings.TrimSpace(text); text == "" {
		return ""
	}
	for _, word := range firstWords {
		if strings.HasPrefix(text, word+" ") {
			text = capital(text)
		}
	}
	if !strings.ContainsAny(text[len(text)-1:], ".:!?") {
		text += "."
	}
	return prose(text)
}

// mib shows an amount of memory.
func mib(n int) string {
	if n < 1024 {
		return fmt.Sprintf("%d MiB", n)
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", float64(n)/1024), ".0") + " GiB"
}

// list joins names with commas and "and".
func list(names []string) string {
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}

// meter is a value that the template "meter" draws against its limit.
type meter struct {
	Width string
	Over  bool
}

// number converts a number of any type, or a pointer to it. Other values count as 0.
func number(value any) float64 {
	switch v := reflect.Indirect(reflect.ValueOf(value)); {
	case v.CanInt():
		return float64(v.Int())
	case v.CanUint():
		return float64(v.Uint())
	case v.CanFloat():
		return v.Float()
	}
	return 0
}

func newMeter(value, limit any) meter {
	return meter{percent(number(value), number(limit)), number(value) > number(limit)}
}

// percent returns part as a length in percent of whole, between 0 and 100.
func percent(part, whole float64) string {
	p := 100 * part / whole
	if math.IsNaN(p) {
		p = 0
	}
	return fmt.Sprintf("%.1f%%", min(max(p, 0), 100))
}
