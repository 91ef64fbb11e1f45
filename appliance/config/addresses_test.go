package config

import (
	"fmt"
	"testing"
)

func TestBusAddresses(t *testing.T) {
	const mac = "02:00:00:00:00:0"
	running := Guest{Name: "a", MAC: mac + "1", Ports: []Port{{Network: "process", MAC: mac + "2"}}}
	newest := running
	newest.SourceMACs = []string{mac + "A", AnySourceMAC, mac + "f", mac + "1"}
	s := Site{Guests: []Guest{
		newest,
		{Name: "b", MAC: mac + "3", SourceMACs: []string{mac + "F"}},
		{Name: "c", Ports: []Port{{Network: "process", MAC: mac + "4"}}},
	}}
	for _, tt := range []struct {
		guest Guest
		want  string
	}{
		{running, "[" + mac + "1 " + mac + "2 " + mac + "a]"},
		{s.Guests[1], "[" + mac + "3]"},
		{s.Guests[2], "[]"},
	} {
		if got := fmt.Sprint(s.BusAddresses(tt.guest)); got != tt.want {
			t.Errorf("BusAddresses(%s) = %s; want %s", tt.guest.Name, got, tt.want)
		}
	}
}
