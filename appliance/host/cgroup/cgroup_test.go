package cgroup

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

func TestFindNeedsDelegatedCgroup(t *testing.T) {
	const v2 = "31 25 0:26 / /sys/fs/cgroup rw,nosuid - cgroup2 cgroup2 rw\n"
	const hybrid = "30 25 0:25 / /sys/fs/cgroup rw - tmpfs tmpfs rw\n32 30 0:27 / /sys/fs/cgroup/unified rw - cgroup2 " +
		"cgroup2 rw\n"
	for _, c := range []struct{ what, own, mounts, want string }{
		{"the installed unit", "0::/bumpless.slice/bumpless.service/manager\n", v2,
			"/sys/fs/cgroup/bumpless.slice/bumpless.service"},
		{"beside version 1", "4:memory:/x\n0::/bumpless.slice/bumpless.service/manager\n", hybrid,
			"/sys/fs/cgroup/unified/bumpless.slice/bumpless.service"},
		{"an earlier systemd", "0::/bumpless.slice/bumpless.service\n", v2, ""},
		{"a user's shell", "0::/user.slice/manager\n", v2, ""},
		{"version 1 only", "4:memory:/bumpless.service/manager\n",
			"30 25 0:25 / /sys/fs/cgroup rw - cgroup cgroup rw\n", ""},
	} {
		g, err := find(c.own, c.mounts)
		if g.dir != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%s: find() = %q, %v; want %q", c.what, g.dir, err, c.want)
		}
	}
}

func TestOpenAndRemoveInstanceCgroup(t *testing.T) {
	g := Groups{t.TempDir()}
	for range 2 { // Open must be idempotent, because a start can be retried
		f, err := g.Open("main1.3")
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
	}
	g.Remove("main1.3")
	if _, err := os.Stat(filepath.Join(g.dir, "main1.3")); !os.IsNotExist(err) {
		t.Errorf("the cgroup still exists after Remove(): %v", err)
	}
	if f, err := (Groups{}).Open("main1.3"); f != nil || err != nil {
		t.Errorf("Open() on a host without cgroups = %v, %v; want nil, nil", f, err)
	}
}

func TestPreferReservesGuestCPUs(t *testing.T) {
	memory := [][]string{{Slice, "MemoryMin=64M"}, {"bumpless.service", "MemoryMin=64M"}}
	off := append(memory[:2:2], []string{"system.slice", "AllowedCPUs=0 3"}, []string{"user.slice", "AllowedCPUs=0 3"})
	for _, c := range []struct {
		guests []int
		want   [][]string
	}{{nil, memory}, {[]int{1, 2}, off}, {[]int{0, 1, 2, 3}, memory}} {
		if got := preferences(64, c.guests, 4); !reflect.DeepEqual(got, c.want) {
			t.Errorf("preferences(%v) = %v; want %v", c.guests, got, c.want)
		}
	}
}
