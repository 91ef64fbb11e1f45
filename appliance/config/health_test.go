package config

import (
	"strings"
	"testing"
)

func TestCorrectedErrorsCannotFail(t *testing.T) {
	_, err := Parse("full.yaml", []byte(strings.Replace(full, "rule: temperature", "rule: memory_corrected", 1)))
	if err == nil ||
		!strings.Contains(err.Error(),
			"$.health.thresholds[0].failing: corrected memory errors cannot mark a host as failing") {
		t.Errorf("Parse() = %v; want the threshold refused", err)
	}
}
