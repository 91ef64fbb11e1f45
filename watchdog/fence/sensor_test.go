package fence

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// The severity must come from the sensor's states, although `ipmitool` prints "ok" beside "Redundancy Lost".
func TestIPMISensorsOfOpenIPMI(t *testing.T) {
	board, err := os.ReadFile("testdata/server.emu")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	b, err := openBoard(ipmiConfig(t, startOpenIPMI(t, dir, filepath.Join(dir, "power"), string(board))))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	want := []Sensor{
		{"CPU Temp", SensorTemperature, SeverityFine, "42 degrees C"},
		{"PSU1 Status", SensorOther, SeverityFine, "Presence detected"},
		{"PSU2 Status", SensorOther, SeverityNonCritical, "Presence detected, Power Supply input lost (AC/DC)"},
		{"PS Redundancy", SensorOther, SeverityNonCritical, "Redundancy Lost"},
	}
	for range 2 { // the second time without reading the list of sensors
		began := time.Now()
		got, err := b.Sensors(within(t, 10*time.Second))
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("Sensors() = %+v, %v; want %+v", got, err, want)
		}
		t.Logf("%d sensors in %v", len(got), time.Since(began))
	}
}

func TestRedfishSensors(t *testing.T) {
	s := &redfishService{server: &server{on: true}, pages: map[string]string{
		"/redfish/v1/Chassis": `{"Members":[{"@odata.id":"/redfish/v1/Chassis/1"}],"Members@odata.count":1}`,
		// Some BMCs report Health "OK" for a chassis with faulty parts.
		"/redfish/v1/Chassis/1": `{"@odata.id":"/redfish/v1/Chassis/1","Name":"1U",
			"Power":{"@odata.id":"/redfish/v1/Chassis/1/Power"},"Thermal":{"@odata.id":"/redfish/v1/Chassis/1/Thermal"},
				"Status":{"State":"Enabled","Health":"OK","HealthRollup":"Critical"}}`,
		"/redfish/v1/Chassis/1/Power": `{"PowerSupplies":[{"Name":"PSU1","Status":{"State":"Enabled","Health":"OK"},
			"LineInputVoltage":230},
			{"Name":"PSU2","Status":{"State":"UnavailableOffline","Health":"Critical"},"LineInputVoltage":null},
				{"Name":"PSU3","Status":{"State":"Absent","Health":"Critical"}}],
			"Redundancy":[{"Mode":"N+m","Name":"PSR","Status":{"State":"Enabled","Health":"Critical"}}]}`,
		"/redfish/v1/Chassis/1/Thermal": `{"Fans":[{"Name":"Fan\u001b[2J 1","Status":{"State":"Enabled","Health":"OK"}}],
			"Temperatures":[{"Name":"Inlet","ReadingCelsius":41,"Status":{"State":"Enabled","Health":"Warning"}},
			{"Name":"Temp","ReadingCelsius":null,"Status":{"State":"Enabled","Health":"Critical"}},
			{"Name":"Temp","ReadingCelsius":0,"LowerThresholdCritical":3,"Status":{"State":"Enabled","Health":"Critical"}}]}`,
	}}
	b, err := openBoard(serveRedfish(t, s))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	got, err := b.Sensors(within(t, 5*time.Second))
	want := []Sensor{
		{"system", SensorOther, SeverityFine, ""},
		{"1U", SensorOther, SeverityCritical, "Enabled, health Critical"},
		{"PSU1", SensorOther, SeverityFine, "Enabled"},
		{"PSU2", SensorOther, SeverityCritical, "UnavailableOffline, health Critical"},
		{"PSU3", SensorOther, SeverityFine, "Absent"},
		{"PSR", SensorOther, SeverityCritical, "Enabled, health Critical"},
		{"Fan[2J 1", SensorOther, SeverityFine, "Enabled"},
		{"Inlet", SensorTemperature, SeverityNonCritical, "41 degrees C, health Warning"},
		{"Temp #2", SensorCold, SeverityCritical, "0 degrees C, health Critical"},
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("Sensors() = %+v, %v; want %+v", got, err, want)
	}
}

// A BMC that can switch the power may have no sensors.
func TestIPMIWithoutSensors(t *testing.T) {
	address := freePort(t)
	serveIPMI(t, address, &server{on: true})
	b, err := openBoard(ipmiConfig(t, address))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	if list, err := b.Sensors(within(t, 5*time.Second)); err != nil || len(list) != 0 {
		t.Errorf("Sensors() = %+v, %v; want none", list, err)
	}
}

func openBoard(c Config) (Board, error) {
	d, err := Open(c)
	if err != nil {
		return nil, err
	}
	return d.(Board), nil
}
