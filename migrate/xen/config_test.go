package xen

import (
	"bytes"
	"strings"
	"testing"

	"bumpless/migrate/libxc"
	"bumpless/migrate/libxc/libxctest"
)

func TestDestinationRenamesGuest(t *testing.T) {
	var b bytes.Buffer
	s := &sink{out: libxc.NewWriter(&b, 1), identity: Identity{"bumpless.g.7", []string{"tap7"}}}
	must(t, s.Raw(libxctest.Head(strings.TrimSuffix(libxctest.Config("bumpless.g.6", 4096),
		"}")+`, "nics": [{"mac": "m", "ifname": "tap6"}]}`+"\x00")))
	must(t, s.out.Raw(append(record(1, 1), libxctest.Tail()...)))
	head, err := libxc.NewReader(&b).Head()
	must(t, err)
	if got := string(head.Config); !strings.Contains(got, `"name":"bumpless.g.7"`) ||
		!strings.Contains(got, `"max_memkb": 4096`) && !strings.Contains(got, `"max_memkb":4096`) {
		t.Errorf("the configuration is %q; want another name, and all else as it was", got)
	}
	if got := string(head.Config); !strings.Contains(got, `"nics":[{"ifname":"tap7","mac":"m"}]`) {
		t.Errorf("the configuration is %q; want the interface tap7", got)
	}
	for want, config := range map[string]string{"c_info": "{}", "no c_info": `{"c_info": null}`, "invalid": "name=g"} {
		if _, err := (Identity{Domain: "g"}).apply([]byte(config)); err == nil ||
			!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "%!") {
			t.Errorf("apply(%s) = %v; want %s", config, err, want)
		}
	}
}
