package fence

import (
	"testing"
	"time"

	"bumpless/watchdog/fence/fakebmc"
)

const someUUID = "4c4c4544-0042-3510-8052-b4c04f4e3732"

type identifiedServer struct {
	*server
	id Identity
}

func (s identifiedServer) Identity() (uuid, serial string) { return s.id.UUID, s.id.Serial }

func TestIPMIIdentity(t *testing.T) {
	for _, want := range []Identity{{someUUID, "a serial number with 29 bytes"}, {UUID: someUUID}, {Serial: "S1"}, {}} {
		address := freePort(t)
		b, err := fakebmc.Listen(address, identifiedServer{&server{on: true}, want})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { b.Close() })
		if got, err := device(t, ipmiConfig(t, address)).Identity(within(t, 5*time.Second)); got != want || err != nil {
			t.Errorf("Identity() = %+v, %v; want %+v", got, err, want)
		}
	}
	if got, err := ipmiOf(t, &server{on: true}).Identity(within(t, 5*time.Second)); got != (Identity{}) || err != nil {
		t.Errorf("Identity() of a BMC without these commands = %+v, %v; want nothing", got, err)
	}
}

func TestRedfishIdentity(t *testing.T) {
	d := device(t, serveRedfish(t, &redfishService{server: &server{on: true}}))
	if got, err := d.Identity(within(t, 5*time.Second)); got != (Identity{someUUID, "CN7016"}) || err != nil {
		t.Errorf("Identity() = %+v, %v", got, err)
	}
}

func TestIdentityMatches(t *testing.T) {
	const other = "4c4c4544-0042-3510-8052-b4c04f4e3733"
	host := NewIdentity(someUUID+"\n", "CN7016\n")
	for _, tt := range []struct {
		name, uuid, serial string
		same, known        bool
	}{
		{"equal", someUUID, "CN7016", true, true},
		{"the byte order of RFC 4122", "44454c4c-4200-1035-8052-b4c04f4e3732", "", true, true},
		{"the byte order of IPMI", "4f4e3732-b4c0-8052-1035-420044454c4c", "", true, true},
		{"only the serial number is equal", other, "cn7016", true, true},
		{"another machine", other, "CN7017", false, true},
		{"nothing", "", "", false, false},
		{"zeros", "00000000-0000-0000-0000-000000000000", "0000000", false, false},
		{"defaults", "03000200-0400-0500-0006-000700080009", "To be filled by O.E.M.", false, false},
		{"malformed and counting", "4c4c", "0123456789", false, false},
	} {
		if same, known := host.Matches(NewIdentity(tt.uuid, tt.serial)); same != tt.same || known != tt.known {
			t.Errorf("%s: Matches() = %v, %v; want %v, %v", tt.name, same, known, tt.same, tt.known)
		}
	}
}
