package xen

import (
	"reflect"
	"strings"
	"testing"

	"bumpless/appliance/vm"
	"bumpless/migrate/xen"
)

const header = "Name                                        ID   Mem VCPUs\tState\tTime(s)\n"

// listed is output of `xl list` from Xen 4.17.
const listed = header +
	"Domain-0                                     0   600     1     r-----     101.1\n" +
	"bumpless.prot1.7                             1   128     1     ------      34.4\n" +
	"my own machine                              12  1024     4     -b----       1.0\n" +
	"bumpless.prot2.9                            13   128     1     --p---       0.0\n" +
	"bumpless.prot3.2--migratedaway              14   128     1     ---ss-       9.5\n" +
	"bumpless.prot4.3--incoming                  15   128     1     --p---       0.1\n" +
	"bumpless.prot5.1                            16   128     1     ---s--       5.5\n" +
	"bumpless.prot6.1                            17     0     1     ---scd       5.5\n"

func TestDomainsAreReadWithTheirStates(t *testing.T) {
	list, err := parseList(listed)
	if err != nil {
		t.Fatal(err)
	}
	if len(list) != 8 || list[2].name != "my own machine" || list[2].id != 12 || list[2].memoryMiB != 1024 {
		t.Errorf("parseList() = %+v; want 8 domains, one with spaces in its name", list)
	}
	got := map[string]vm.State{}
	for _, d := range list {
		if name, epoch, ours := d.instanceOf(); ours {
			got[domainName(name, epoch)] = d.state()
		}
	}
	want := map[string]vm.State{"bumpless.prot1.7": vm.Running, "bumpless.prot2.9": vm.Paused,
		"bumpless.prot3.2": vm.Paused,
		"bumpless.prot4.3": vm.Incoming, "bumpless.prot5.1": "", "bumpless.prot6.1": ""}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("states = %v; want %v", got, want)
	}
}

// An unparsable line may be a running guest, so it must not be ignored.
func TestUnparsableListIsAnError(t *testing.T) {
	for _, text := range []string{"", "Name\n", "libxl: error\n" + listed, listed + "more\n",
		header + "g 1 128 1 running 3.4\n", header + strings.Repeat("x", xen.MaxOutput)} {
		if list, err := parseList(text); err == nil {
			t.Errorf("parseList(%.60q) = %v; want an error", text, list)
		}
	}
}

func FuzzParseList(f *testing.F) {
	f.Add(listed)
	f.Add(header)
	f.Fuzz(func(t *testing.T, text string) {
		list, err := parseList(text)
		if err != nil {
			return
		}
		for _, d := range list {
			if _, epoch, ours := d.instanceOf(); !ours && epoch != 0 {
				t.Errorf("%q is not an instance, but has epoch %d", d.name, epoch)
			}
			switch s := d.state(); s { // no panic
			case "", vm.Incoming, vm.Paused, vm.Running:
			default:
				t.Errorf("%+v has state %q", d, s)
			}
		}
	})
}

func TestParseInfo(t *testing.T) {
	const info = "host                   : xen-a\nnr_cpus                : 1\nvirt_caps              : " +
		"pv hvm hap shadow vmtrace\n" +
		"total_memory           : 1279\nfree_memory            : 553\nxen_major              : " +
		"4\nxen_minor              : 17\nxen_extra              : .7\n"
	got, err := parseInfo(info)
	if want := (Info{Version: "4.17.7", FreeMiB: 553, TotalMiB: 1279, PVH: true}); err != nil || got != want {
		t.Errorf("parseInfo() = %+v, %v; want %+v", got, err, want)
	}
	if got, err := parseInfo("xen_major : 4\n"); err == nil {
		t.Errorf("parseInfo() without free_memory = %+v; want an error", got)
	}
}
