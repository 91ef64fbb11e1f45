package cli

import (
	"strings"
	"testing"
)

func TestLocalHealthNeedsNoDaemon(t *testing.T) {
	var out strings.Builder
	Program{Out: &out, Err: &out}.Main(t.Context(), []string{"host", "show", "--local", "--socket", "/none"})
	if !strings.Contains(out.String(), "values that are fine") {
		t.Errorf("host show --local = %s; want the values of this machine", &out)
	}
}
