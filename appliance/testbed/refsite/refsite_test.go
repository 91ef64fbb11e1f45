package refsite

import (
	"os"
	"reflect"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/testbed/protection"
	"bumpless/ha/agent"
	"bumpless/iec61850/scl"
)

// sites returns the reference site on the package and on the image, without starting either.
func sites(t *testing.T) (packages, image *Site) {
	packages, image = &Site{Options: Options{Dir: "/site"}}, &Site{Options: Options{Dir: t.TempDir(), Image: "image"}}
	packages.Machines, image.Machines = &Packages{site: packages}, &Appliances{site: image}
	return packages, image
}

func TestTheImagesSiteFileIsValid(t *testing.T) {
	_, s := sites(t)
	site, err := config.Parse("site.yaml", []byte(s.siteFile()))
	if err != nil {
		t.Fatal(err)
	}
	timing := site.Timing.Agent()
	if err := timing.Validate(); err != nil || timing.Lease != agent.DefaultTiming().Lease {
		t.Errorf("the timing = %+v, %v; want the default lease", timing, err)
	}
}

// A guest that cannot parse its kernel command line powers off.
func TestTheGuestsCanReadTheirCommandLines(t *testing.T) {
	packages, image := sites(t)
	for _, s := range []*Site{packages, image} {
		for _, name := range Guests {
			line := s.Guest(name).Settings.CommandLine()
			if got, err := protection.ParseCommandLine(line); err != nil || got.CommandLine() != line {
				t.Errorf("ParseCommandLine(%q) = %+v, %v", line, got, err)
			}
		}
	}
}

func TestTheSCDFileDescribesTheTripStreams(t *testing.T) {
	_, s := sites(t)
	if err := os.Mkdir(s.Laptop(""), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := s.describe(); err != nil {
		t.Fatal(err)
	}
	for _, name := range Protections {
		f, err := os.Open(s.Laptop("station.scd"))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		g := s.Guest(name)
		streams, err := scl.Published(f, g.IED)
		if err != nil || len(streams) != 1 {
			t.Fatalf("Published(%s) = %+v, %v; want one stream", g.IED, streams, err)
		}
		x, set := streams[0], g.Settings
		got := []any{x.Ref, x.DatSet, x.MaxTime, x.Address.MAC, x.Address.APPID}
		want := []any{set.TripRef, set.TripDataSetRef(), set.TripMaxTime, set.GooseDst, set.TripAPPID()}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("Published(%s) = %v; want %v", g.IED, got, want)
		}
	}
}
