package output

import (
	"bytes"
	"strings"
	"testing"

	"bumpless/appliance/audit"
)

// The blackout of a guest that sends nothing on the station bus cannot be measured.
func TestUnmeasuredLimitIsNotBroken(t *testing.T) {
	late := 350.0
	for want, measured := range map[string]*float64{"not measured": nil, "NOT KEPT": &late} {
		var out bytes.Buffer
		PrintRecord(&Screen{Out: &out},
			audit.Record{
				Limits: []audit.Limit{{
					Metric:   audit.Blackout,
					Guest:    "scada",
					Max:      300,
					Unit:     "ms",
					Measured: measured,
				}},
			})
		if !strings.Contains(out.String(), want) || measured == nil && strings.Contains(out.String(), "NOT KEPT") {
			t.Errorf("PrintRecord() = %s; want %s", &out, want)
		}
	}
}
