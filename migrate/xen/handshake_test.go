package xen

import (
	"fmt"
	"strings"
	"testing"
)

var states = map[state]string{
	waiting:   "waiting",
	sending:   "sending",
	yielding:  "yielding",
	returning: "returning",
	yielded:   "yielded",
	settled:   "settled",
}

var events = map[string]event{"begin": gotBegin, "ready": gotReady, "runs": gotRuns, "resume": gotResume,
	"migrator gone": hungUp, "migrator gone, committed": committed, "GO": gotGo, "xl gone": xlGone}

// transcript runs a list of events through the handshake, and returns one line per event with the action and next
// state.
func transcript(list string) string {
	var b strings.Builder
	s := waiting
	for name := range strings.SplitSeq(list, "; ") {
		e, known := events[name]
		if !known {
			return "unknown event " + name
		}
		next, a := s.next(e)
		var did []string
		if a.write != "" {
			did = append(did, fmt.Sprintf("write %q",
				strings.NewReplacer(banner, "BANNER", readyText, "READY", goText, "GO", report,
					"REPORT ").Replace(a.write)))
		}
		if a.answer {
			did = append(did, "answer")
		}
		if a.end {
			did = append(did, "END")
		}
		fmt.Fprintf(&b, "%s: %s -> %s\n", name, strings.Join(did, ", "), states[next])
		s = next
	}
	return b.String()
}

func TestHandshakeTranscripts(t *testing.T) {
	for _, c := range []struct{ events, want string }{
		{"begin; ready; GO; runs; migrator gone; xl gone", `
begin: write "BANNER", answer -> sending
ready: write "READY" -> yielding
GO: answer -> yielded
runs: write "REPORT \x00", answer -> settled
migrator gone:  -> settled
xl gone: END -> settled
`},
		{"begin; ready; GO; resume; xl gone", `
begin: write "BANNER", answer -> sending
ready: write "READY" -> yielding
GO: answer -> yielded
resume: write "REPORT \x01GO", answer -> settled
xl gone: END -> settled
`},
		{"begin; migrator gone", `
begin: write "BANNER", answer -> sending
migrator gone: END -> settled
`},
		{"begin; ready; migrator gone; GO; xl gone", `
begin: write "BANNER", answer -> sending
ready: write "READY" -> yielding
migrator gone:  -> returning
GO: write "REPORT \x01GO", answer -> settled
xl gone: END -> settled
`},
		{"begin; ready; resume; migrator gone; GO", `
begin: write "BANNER", answer -> sending
ready: write "READY" -> yielding
resume:  -> returning
migrator gone:  -> returning
GO: write "REPORT \x01GO", answer -> settled
`},
		{"begin; ready; GO; migrator gone", `
begin: write "BANNER", answer -> sending
ready: write "READY" -> yielding
GO: answer -> yielded
migrator gone: write "REPORT \x01GO" -> settled
`},
		{"begin; ready; GO; migrator gone, committed; runs; xl gone", `
begin: write "BANNER", answer -> sending
ready: write "READY" -> yielding
GO: answer -> yielded
migrator gone, committed:  -> yielded
runs: write "REPORT \x00", answer -> settled
xl gone: END -> settled
`},
		{"ready", `
ready: END -> settled
`},
	} {
		if got := transcript(c.events); got != c.want[1:] {
			t.Errorf("%s:\n%swant\n%s", c.events, got, c.want[1:])
		}
	}
}

// The test checks two rules for every sequence of events. Once xl has learned that the destination is ready, its pipes
// stay open until it knows where the guest runs or has exited. And xl gets at most one report of the move's outcome.
func TestXLGetsExactlyOneReport(t *testing.T) {
	all := []event{gotBegin, gotReady, gotRuns, gotResume, hungUp, committed, gotGo, xlGone}
	var try func(s state, depth int, earlier string)
	try = func(s state, depth int, earlier string) {
		if depth == 0 {
			return
		}
		for _, e := range all {
			if e == gotGo && s != yielding && s != returning {
				continue // xl gives up the guest only once, after the destination is ready
			}
			next, a := s.next(e)
			reports := earlier
			if strings.HasPrefix(a.write, report) {
				reports += a.write[len(report):][:1]
			}
			if len(reports) > 1 {
				t.Fatalf("xl gets two reports on where the guest runs: %q", reports)
			}
			if a.end && s >= yielding && s <= yielded && e != xlGone {
				t.Fatalf("event %d in state %s closes the pipes after READY", e, states[s])
			}
			if !a.end {
				try(next, depth-1, reports)
			}
		}
	}
	try(waiting, 7, "")
}
