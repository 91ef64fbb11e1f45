package cli

import (
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"bumpless/appliance/cli/commands"
)

func TestALostConnectionIsReportedInPlainWords(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	hangUp := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	server := http.Server{Handler: http.HandlerFunc(hangUp)}
	go func() { _ = server.Serve(l) }()
	defer server.Close()
	goText := regexp.MustCompile(`EOF|Post "|(read|write|dial) unix|context `)
	for _, line := range []string{"status", "status --check", "alarm list", "guest show", "guest console main1",
		"guest move main1 host-b", "host show", "host resume host-a", "balance"} {
		var out strings.Builder
		status := Program{Out: &out, Err: &out}.Main(t.Context(), append(strings.Fields(line), "--socket", socket))
		if status == commands.Done || goText.MatchString(out.String()) ||
			!strings.Contains(out.String(), "connection") {
			t.Errorf("%s = %d, %q; want a lost connection, in plain words", line, status, &out)
		}
	}
}
