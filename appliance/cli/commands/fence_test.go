package commands

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/appliance/cli/output"
)

func TestFenceShowsUnusableDevice(t *testing.T) {
	out, errs, status := enterLine(&apitest.Daemon{}, "host", "show")
	if status != Done || errs != "" || !strings.Contains(out, "host-a  ipmi    on       yes     4 ms     -\n") ||
		!strings.Contains(out, "host-b  none    unknown  NO      0 ms     no device\n") {
		t.Errorf("host show = %d\n%s%s", status, out, errs)
	}
}

// confirmOffWith runs `host confirm-off` and replies to its prompt with answer.
func confirmOffWith(f *apitest.Daemon, answer string, words ...string) (out string, status int) {
	var o bytes.Buffer
	v := &Runner{
		Screen: &output.Screen{Out: &o, Now: time.Now},
		Prefix: "bumpless ",
		Open:   func() (api.Conn, error) { return f.Conn(), nil },
		Ask: func(_ context.Context, question string) (string, error) {
			o.WriteString(question)
			return answer, nil
		},
	}
	status = v.Execute(context.Background(), v.Root("test"), append([]string{"host", "confirm-off"}, words...),
		v.Screen)
	return o.String(), status
}

func TestConfirmOffPromptsUser(t *testing.T) {
	f := &apitest.Daemon{}
	out, status := confirmOffWith(f, "host-b", "host-b", "--reason", "unplugged")
	if asked := f.All(); status != Done || len(asked) != 2 || !strings.Contains(asked[0], `"dry_run":true`) ||
		strings.Contains(asked[1], "dry_run") || !strings.Contains(asked[1], "unplugged") {
		t.Errorf("confirm-off with the right answer = %d, asked %q; want a dry run and then the request\n%s", status,
			f.All(), out)
	}
	if !strings.Contains(out, "would count host host-b as switched off") || !strings.Contains(out, "run twice") {
		t.Errorf("the prompt does not state the risk: %s", out)
	}
	f = &apitest.Daemon{}
	out, status = confirmOffWith(f, "yes", "host-b")
	if status != Misused || len(f.All()) != 1 || !strings.Contains(out, "nothing was done") {
		t.Errorf("confirm-off with a wrong answer = %d, asked %q; want only the dry run\n%s", status, f.All(), out)
	}
}

func TestConfirmOffInScriptNeedsYes(t *testing.T) {
	f := &apitest.Daemon{}
	_, errs, status := enterLine(f, "host", "confirm-off", "host-b")
	if status != Misused || len(f.All()) != 0 || !strings.Contains(errs, "--yes") {
		t.Errorf("confirm-off = %d, %s, asked %q; want it refused with --yes named", status, errs, f.All())
	}
	out, _, status := enterLine(f, "host", "confirm-off", "host-b", "--yes")
	if status != Done || len(f.All()) != 1 || !strings.Contains(out, "counts as switched off") {
		t.Errorf("host confirm-off --yes = %d, %s, asked %q; want one request and no dry run", status, out, f.All())
	}
	_, _, status = enterLine(f, "host", "confirm-off", "host-b", "--dry-run")
	if status != Done || !strings.Contains(f.Last(), `"dry_run":true`) {
		t.Errorf("host confirm-off --dry-run = %d, asked %q; want a dry run", status, f.Last())
	}
}
