package stationbus

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/host/input"
)

func TestFindIED(t *testing.T) {
	file := filepath.Join(t.TempDir(), "station.scd")
	err := os.WriteFile(file, []byte(`<SCL><Communication><SubNetwork name="n"><ConnectedAP iedName="Q01F1" apName="P">
		<Address><P type="IP">10.0.0.1</P><P type="MAC-Address">52-54-00-00-00-0A</P></Address>
		</ConnectedAP></SubNetwork></Communication>
		<IED name="Q01F1"/><IED name="MAIN_2"/><IED name="Gw"/><IED name="GW"/></SCL>`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, mac, want string }{
		{"main2", "52:54:00:00:00:0b", "MAIN_2<nil>"},
		{"main2", "52:54:00:00:00:0a", "Q01F1<nil>"},
		{"main1", "52:54:00:00:00:0b", "it has Q01F1, MAIN_2, Gw, GW"},
		{"gw", "52:54:00:00:00:0b", "Gw, GW all match"},
	} {
		ied, err := FindIED(input.Files{}, file, config.Guest{Name: c.name, MAC: c.mac})
		if got := fmt.Sprint(ied, err); !strings.Contains(got, c.want) {
			t.Errorf("FindIED(%s, %s) = %s; want %s", c.name, c.mac, got, c.want)
		}
	}
}
