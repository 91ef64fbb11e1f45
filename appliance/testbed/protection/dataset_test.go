package protection

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"bumpless/iec61850/data"
)

func TestReportRoundTrip(t *testing.T) {
	r := Report{BootID: 0xffffffff, PagesWritten: 1, VerifyPasses: 2, CorruptPages: 3, SVReceived: 4, SVLost: 5,
		Trip: true, DiskWritten: 6, DiskPasses: 7, DiskCorrupt: 8, LoadRounds: 9, LoadFailures: 10, DiskErrors: 11}
	got, err := ParseReport(r.DataSet())
	if err != nil || got != r {
		t.Errorf("ParseReport() = %+v, %v; want %+v", got, err, r)
	}
	if got, err = ParseReport(append(r.DataSet(), TestQuality)); err != nil || got != r {
		t.Errorf("ParseReport() of a guest in test = %+v, %v; want %+v", got, err, r)
	}
}

func TestAWrongReportIsRefused(t *testing.T) {
	for want, change := range map[string]func([]data.Value) []data.Value{
		"8 members, want 13":                  func(d []data.Value) []data.Value { return d[:8] },
		"0 members":                           func([]data.Value) []data.Value { return nil },
		"member 6 is not a boolean":           func(d []data.Value) []data.Value { d[6] = d[5]; return d },
		"member 9 is not an unsigned integer": func(d []data.Value) []data.Value { d[9] = d[6]; return d },
		"boot id 4294967296 has more than 32": func(d []data.Value) []data.Value { d[0].Uint = 1 << 32; return d },
	} {
		if _, err := ParseReport(change(Report{}.DataSet())); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("ParseReport() = %v; want %s", err, want)
		}
	}
}

func TestCommandLineRoundTrip(t *testing.T) {
	s := Defaults()
	s.DiskMiB, s.DiskWritesPerS = 3, 77
	s.Disk, s.TripRef, s.TripMaxTime = "vda2", "MAIN1LD0/LLN0$GO$gcbTrip", 500*time.Millisecond
	s.BootDelay, s.WorkInterval, s.Mode, s.SvID = 20*time.Second, time.Second, Silent, ""
	got, err := ParseCommandLine("quiet " + s.CommandLine())
	if err != nil || !reflect.DeepEqual(got, s) {
		t.Errorf("ParseCommandLine() = %+v, %v; want %+v", got, err, s)
	}
	if _, err := ParseCommandLine("bumpless.disk_mib=-1"); err == nil {
		t.Error("ParseCommandLine() accepts a disk of -1 MiB")
	}
}

func TestOnlyKnownLoadsAreAccepted(t *testing.T) {
	for _, load := range Loads {
		s := Defaults()
		s.Load = load
		if got, err := ParseCommandLine(s.CommandLine()); err != nil || got.Load != load {
			t.Errorf("ParseCommandLine() of the load %s = %q, %v", load, got.Load, err)
		}
	}
	if got, err := ParseCommandLine(Defaults().CommandLine()); err != nil || got.Load != "" {
		t.Errorf("ParseCommandLine() without a load = %q, %v; want none", got.Load, err)
	}
	if _, err := ParseCommandLine("bumpless.load=mysql"); err == nil || !strings.Contains(err.Error(), "redis") {
		t.Errorf("ParseCommandLine() of an unknown load = %v; want the known ones named", err)
	}
}
