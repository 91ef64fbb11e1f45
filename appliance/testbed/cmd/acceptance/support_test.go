package main

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

func TestCheckBundleFindsSecretsAndMissingLogs(t *testing.T) {
	for log, want := range map[string]string{
		"start":               "<nil>",
		"stop":                `witness/system.log lacks "start"`,
		"start join abcd1234": "witness/system.log has the secret",
	} {
		bundle := fstest.MapFS{
			"host-a/system.log": {Data: []byte("start")}, "host-b/system.log": {Data: []byte("start")},
			"witness/system.log": {Data: []byte(log)},
		}
		err := checkBundle(bundle, map[string][]string{"system.log": {"start"}}, []string{"ABCD-1234"})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("checkBundle() with the log %q = %v; want %s", log, err, want)
		}
	}
}
