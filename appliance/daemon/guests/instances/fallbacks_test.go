package instances

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/vm"
)

func TestFallbacksAreReadFromTheProcess(t *testing.T) {
	spec := vm.Spec{Ports: []vm.Port{{Vhost: true}}}
	got := fallbacks("g", spec, "/proc/self")
	if len(got) != 2 || !got[0].Is(api.AlarmGuestNoNamespaces) || !got[1].Is(api.AlarmGuestNoVhost) {
		t.Errorf("fallbacks() of this process = %v; want both alarms", got)
	}
	confined := t.TempDir()
	for link, target := range map[string]string{"ns/uts": "uts:[1]", "fd/3": vm.VhostNet} {
		link = filepath.Join(confined, link)
		if err := errors.Join(os.Mkdir(filepath.Dir(link), 0o700), os.Symlink(target, link)); err != nil {
			t.Fatal(err)
		}
	}
	for _, proc := range []string{confined, "/proc/0"} {
		if got := fallbacks("g", spec, proc); len(got) != 0 {
			t.Errorf("fallbacks(%s) = %v; want none", proc, got)
		}
	}
}
