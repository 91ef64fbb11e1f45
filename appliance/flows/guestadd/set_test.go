package guestadd

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/host/input"
)

func TestAVendorsProtectionNeedsNoEditor(t *testing.T) {
	site, err := config.Parse("site.yaml", []byte(siteText))
	if err != nil {
		t.Fatal(err)
	}
	file := func(b []byte) *io.SectionReader { return io.NewSectionReader(bytes.NewReader(b), 0, int64(len(b))) }
	files := input.Uploaded(map[string]*io.SectionReader{
		"disk.raw": file(make([]byte, 1<<20)),
		"station.scd": file([]byte(`<SCL><IED name="G"><AccessPoint name="P"><Server><LDevice inst="LD0"><LN0>
			<GSEControl name="gcbTrip" datSet="d"/></LN0></LDevice></Server></AccessPoint></IED></SCL>`)),
	})
	const port = `<interface type="bridge"><mac address="52:54:00:00:00:0%d"/><source bridge="vendor0"/>
		<model type="virtio"/></interface>`
	const domain = `<domain type="kvm"><name>g</name><memory unit="MiB">64</memory><vcpu>1</vcpu>
		<os firmware="efi"><type machine="q35">hvm</type></os><devices>%s
		<disk type="file"><driver type="raw"/><source file="/x/disk.raw"/><target dev="vda" bus="virtio"/></disk>
		</devices></domain>`
	one := fmt.Sprintf(port, 1)
	for _, c := range []struct {
		ports, ied string
		set        []string
		want       string
	}{
		{one, "", nil, "station 1 300 0"},
		{one, "", []string{"budget_ms=400", "restart_when_silent_ms=5000"}, "station 1 400 5000"},
		{one, "", []string{"restart_when_silent_ms=5"}, "not valid with --set"},
		{one, "", []string{"no_such_field=1"}, "not valid with --set"},
		{one, "", []string{"disks=[]"}, "want FIELD=VALUE"},
		{one, "", []string{"tpm=true\nname: other"}, "want FIELD=VALUE"},
		// Neither of these guests is known to use the station bus through this port.
		{one, noIED, nil, "--network vendor0=station"},
		{one + fmt.Sprintf(port, 2), "", nil, "--network vendor0=station"},
	} {
		f := Import{
			Files: files, BudgetMs: 300, SCD: input.UploadDir + "/station.scd", IEDs: map[string]string{"g": c.ied}, Set: c.set,
		}
		list, err := f.Read(site, []Source{{input.UploadDir + "/g.xml", fmt.Appendf(nil, domain, c.ports)}})
		got := fmt.Sprint(err)
		if err == nil {
			g := list[0].Guest
			got = fmt.Sprintf("%s %d %d %d", g.AllPorts()[0].Network, len(g.Streams), g.BudgetMs, g.RestartWhenSilentMs)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("Read() with --ied %q and --set %q = %s; want %s", c.ied, c.set, got, c.want)
		}
	}
}
