package alarm

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
)

func TestAWarningStandsUntilItsSourceTakesItBackAndIsLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	w := NewWarnings(slog.New(slog.NewTextHandler(&log, nil)))
	if got := w.List(); got == nil || len(got) != 0 {
		t.Errorf("List() of none = %v; want an empty list", got)
	}
	for _, step := range []struct {
		source string
		texts  []string
		want   []string
	}{
		{"bridge", []string{"it is down"}, []string{"it is down"}},
		{"disk", []string{"it is full", "it is slow"}, []string{"it is down", "it is full", "it is slow"}},
		{"bridge", []string{"it is down"}, []string{"it is down", "it is full", "it is slow"}},
		{"disk", []string{"it is slow"}, []string{"it is down", "it is slow"}},
		{"bridge", nil, []string{"it is slow"}},
	} {
		w.Set(step.source, step.texts...)
		if got := w.List(); !slices.Equal(got, step.want) {
			t.Errorf("after Set(%s, %q): List() = %q; want %q", step.source, step.texts, got, step.want)
		}
	}
	for text, want := range map[string]int{"msg=warning about=bridge": 1, "msg=warning about=disk": 2, `msg="the warning is over"`: 2} {
		if n := strings.Count(log.String(), text); n != want {
			t.Errorf("%q is logged %d times; want %d:\n%s", text, n, want, &log)
		}
	}
}
