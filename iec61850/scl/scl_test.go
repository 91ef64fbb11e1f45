package scl

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"bumpless/iec61850/ether"
)

// station is an SCD file with two protection IEDs. The addresses of the second IED come after its definition.
const station = `<?xml version="1.0" encoding="UTF-8"?>
<SCL xmlns="http://www.iec.ch/61850/2003/SCL" version="2007" revision="B">
  <Header id="station"/>
  <Communication>
    <SubNetwork name="bus">
      <ConnectedAP iedName="MAIN1" apName="P1">
        <Address><P type="IP">10.0.0.1</P></Address>
        <GSE ldInst="LD0" cbName="gcbTrip">
          <Address>
            <P type="MAC-Address">01-0C-CD-01-00-01</P>
            <P type="APPID">1001</P>
            <P type="VLAN-ID">3EE</P>
            <P type="VLAN-PRIORITY">4</P>
          </Address>
          <MinTime unit="s" multiplier="m">4</MinTime>
          <MaxTime unit="s" multiplier="m">1000</MaxTime>
        </GSE>
        <SMV ldInst="MU" cbName="msv"><Address><P type="MAC-Address">01:0c:cd:04:00:01</P><P type="APPID">4000</P><P type="VLAN-ID"/></Address></SMV>
      </ConnectedAP>
    </SubNetwork>
  </Communication>
  <IED name="MAIN1">
    <AccessPoint name="P1"><Server>
      <LDevice inst="LD0"><LN0 lnClass="LLN0" inst="" lnType="t">
        <DataSet name="ds"><FCDA ldInst="LD0" lnClass="PTRC" fc="ST"/></DataSet>
        <GSEControl name="gcbTrip" datSet="ds" confRev="3" appID="trip"/>
        <GSEControl name="old" type="GSSE" appID="x"/>
        <GSEControl name="spare"/>
      </LN0></LDevice>
      <LDevice inst="MU" ldName="MERGING"><LN0 lnClass="LLN0" inst="" lnType="t">
        <SampledValueControl name="msv" datSet="ph" confRev="1" smvID="MU01" smpRate="80" nofASDU="1"><SmvOpts/></SampledValueControl>
      </LN0></LDevice>
    </Server></AccessPoint>
  </IED>
  <IED name="MAIN2"><AccessPoint name="P1"><Server><LDevice inst="LD0"><LN0 lnClass="LLN0" inst="" lnType="t">
    <GSEControl name="gcbTrip" datSet="ds" confRev="7" appID="trip2"/>
  </LN0></LDevice></Server></AccessPoint></IED>
  <Communication><SubNetwork name="late"><ConnectedAP iedName="MAIN2" apName="P2">
    <GSE ldInst="LD0" cbName="gcbTrip"><Address><P type="MAC-Address">01-0C-CD-01-00-02</P><P type="APPID">1002</P></Address></GSE>
  </ConnectedAP></SubNetwork></Communication>
</SCL>`

func TestPublished(t *testing.T) {
	got, err := Published(strings.NewReader("\ufeff"+station), "MAIN1")
	if err != nil {
		t.Fatal(err)
	}
	want := []Stream{
		{
			Kind:    GOOSE,
			Ref:     "MAIN1LD0/LLN0$GO$gcbTrip",
			ID:      "trip",
			DatSet:  "MAIN1LD0/LLN0$ds",
			ConfRev: 3,
			MinTime: 4 * time.Millisecond,
			MaxTime: time.Second,
			Line:    26,
			Address: &Address{
				MAC:   ether.Addr{1, 0x0c, 0xcd, 1, 0, 1},
				APPID: 0x1001,
				VLAN:  ether.VLAN{Present: true, ID: 1006, Priority: 4},
			},
		},
		{Kind: GOOSE, Ref: "MAIN1LD0/LLN0$GO$spare", ID: "MAIN1LD0/LLN0$GO$spare", Line: 28},
		{
			Kind:    SV,
			Ref:     "MERGING/LLN0$MS$msv",
			ID:      "MU01",
			DatSet:  "MERGING/LLN0$ph",
			ConfRev: 1,
			SmpRate: 80,
			SmpMod:  PerPeriod,
			ASDUs:   1,
			Line:    31,
			Address: &Address{MAC: ether.Addr{1, 0x0c, 0xcd, 4, 0, 1}, APPID: 0x4000},
		},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("Published() =\n%+v; want\n%+v", got, want)
	}
	if rate := got[2].RatePerS(50); rate != 4000 {
		t.Errorf("RatePerS(50) = %d; want 4000", rate)
	}
}

func TestFindsAddressAfterIED(t *testing.T) {
	got, err := Published(strings.NewReader(station), "MAIN2")
	if err != nil || len(got) != 1 || got[0].Address == nil || got[0].Address.APPID != 0x1002 || got[0].ConfRev != 7 {
		t.Errorf("Published(MAIN2) = %+v, %v", got, err)
	}
}

func TestErrorsAreShort(t *testing.T) {
	long := strings.Repeat("x", 1<<20)
	for _, text := range []string{"<SCL><" + long + "><IED", "<SCL><IED></" + long + ">", "<SCL>&" + long + ";",
		"<SCL xmlns:" + long + "=''><" + long + ":a></b>"} {
		if _, err := Published(strings.NewReader(text), "A"); err == nil || len(err.Error()) > 2000 {
			t.Errorf("Published(%.20s...) has an error of %d bytes", text, len(fmt.Sprint(err)))
		}
	}
}

func TestErrorsHavePosition(t *testing.T) {
	change := func(old, new string) string {
		if !strings.Contains(station, old) {
			t.Fatalf("the station has no %q", old)
		}
		return strings.Replace(station, old, new, 1)
	}
	for _, c := range []struct{ text, want string }{
		{change(`type="APPID">1001`, `type="APPID">9x`),
			`line 11, SCL/Communication/SubNetwork/ConnectedAP/GSE/Address/P: APPID is "9x"`},
		{change(">3EE<", ">1FFF<"), "VLAN-ID is"},
		{change("01-0C-CD-01-00-01", "01-0C"), "line 10, "},
		{change(">1000<", ">soon<"), `MaxTime is "soon"`},
		{change(`confRev="3"`, `confRev="-3"`),
			`line 26, SCL/IED/AccessPoint/Server/LDevice/LN0/GSEControl: confRev is "-3"`},
		{change(`<GSEControl name="spare"/>`, `<GSEControl/>`),
			"line 28, SCL/IED/AccessPoint/Server/LDevice/LN0/GSEControl: the control block has no name"},
		{change("</IED>", ""), "line 4"}, // an element that is not closed
		{"<html/>", "line 1: the file begins with <html>"},
		{"", `no IED "MAIN1"; it has none`},
		{`<SCL><IED name="A"/><IED name="B"/></SCL>`, `no IED "MAIN1"; it has A, B`},
		{"<SCL>" + strings.Repeat("<a>", 40), "nested more than 32 levels deep"},
		{`<SCL><IED name="MAIN1"><LN0>` + strings.Repeat(`<GSEControl name="g"/>`, maxBlocks+1),
			"more than 4096 control blocks"},
	} {
		if _, err := Published(strings.NewReader(c.text), "MAIN1"); err == nil ||
			!strings.Contains(err.Error(), c.want) {
			t.Errorf("Published(%.60q…) = %v; want %q", c.text, err, c.want)
		}
	}
}

// endless is a reader for a file that never ends.
type endless struct{ read int }

func (e *endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = "<SCL>          "[min(e.read+i, 14)]
	}
	e.read += len(p)
	return len(p), nil
}

func TestRejectsOversizedFile(t *testing.T) {
	source := &endless{}
	err := newParser(&bounded{source, 1 << 20}, "MAIN1").run() // like Published, but with a smaller limit
	if !errors.Is(err, errTooLong) || source.read > 1<<20 {
		t.Errorf("an endless file = %v after %d bytes; want %v", err, source.read, errTooLong)
	}
}

// FuzzPublished checks that no input causes a panic, and that every returned stream is complete.
func FuzzPublished(f *testing.F) {
	f.Add([]byte(station), "MAIN1")
	f.Add([]byte(station[:1500]), "MAIN1")
	f.Add([]byte(`<SCL><GSE></P></GSE></SCL>`), "")
	f.Fuzz(func(t *testing.T, b []byte, ied string) {
		list, err := Published(strings.NewReader(string(b)), ied)
		if err != nil {
			return
		}
		for _, s := range list {
			if s.Line < 1 || s.Ref == "" || s.ID == "" || s.Kind != GOOSE && s.Kind != SV {
				t.Fatalf("Published() has %+v", s)
			}
		}
	})
}

// BenchmarkTheLargestFile parses worst-case files at the size limit.
func BenchmarkTheLargestFile(b *testing.B) {
	for name, part := range map[string]string{
		"elements": `<a b="c"/>`,
		"IEDs":     `<IED name="AB"/>`,
		"text":     "<P>&amp;&amp;&amp;&amp;</P>",
		"comments": "<!-- -->",
	} {
		b.Run(name, func(b *testing.B) {
			text := "<SCL>" + strings.Repeat(part, MaxBytes/len(part)-1) + "</SCL>"
			b.SetBytes(int64(len(text)))
			b.ReportAllocs()
			for b.Loop() {
				if _, err := Published(strings.NewReader(text), "MAIN1"); err == nil || len(err.Error()) > 1000 {
					b.Fatalf("Published() = %.200v; want a short error", err)
				}
			}
		})
	}
}

func TestReadsSingleByteEncodings(t *testing.T) {
	for charset, supported := range map[string]bool{"ISO-8859-1": true, "windows-1252": true, "Shift_JIS": false} {
		text := strings.NewReplacer("UTF-8", charset, `id="station"`, "id=\"M\xfcnster\"").Replace(station)
		list, err := Published(strings.NewReader(text), "MAIN1")
		if supported && (err != nil || len(list) == 0) {
			t.Errorf("%s: Published() = %v, %v; want the streams", charset, list, err)
		}
		if !supported && (err == nil || !strings.Contains(err.Error(), "save the file as UTF-8")) {
			t.Errorf("%s: Published() = %v; want an error with advice", charset, err)
		}
	}
}
