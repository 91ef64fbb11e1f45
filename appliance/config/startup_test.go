package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestOnlyStartupSettingsNeedARestart(t *testing.T) {
	for _, c := range []struct{ edit, want []string }{
		{unusual, nil},
		{[]string{"path: /dev/watchdog}", "path: /dev/watchdog1}"}, []string{"host-a"}},
		{[]string{"lan_a: 10.1.0.2", "lan_a: 10.9.0.2"}, []string{"host-a", "host-b", "witness"}},
	} {
		if got := edited(t, c.edit...).NeedRestart(edited(t)); !slices.Equal(got, c.want) {
			t.Errorf("NeedRestart() after %q = %v; want %v", c.edit, got, c.want)
		}
	}
}

func TestCheckChange(t *testing.T) {
	bothLANs := []string{"lan_a: 10.1.0.2", "lan_a: 10.9.0.2", "lan_b: 10.2.0.2", "lan_b: 10.8.0.2"}
	for _, c := range []struct {
		edit   []string
		member bool
		want   string
	}{
		{unusual, true, "<nil>"},
		{bothLANs[:2], true, "<nil>"},
		{bothLANs, false, "<nil>"},
		{bothLANs, true, "hosts[host-b] would be unreachable"},
		{[]string{"role: witness", "role: witness\n    api_port: 9"}, true, "hosts[witness] would be unreachable"},
		{[]string{"site: north-substation", "site: south"}, true, "site cannot change"},
		{[]string{"qemu:", "state_dir: /srv\nqemu:"}, true, "state_dir cannot change"},
	} {
		err := edited(t, c.edit...).CheckChange(edited(t), func(string) bool { return c.member })
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("CheckChange() after %q = %v; want %s", c.edit, err, c.want)
		}
	}
}
