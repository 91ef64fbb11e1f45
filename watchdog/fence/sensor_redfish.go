package fence

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/stmcginnis/gofish/common"
	"github.com/stmcginnis/gofish/redfish"
)

// Sensors implements Board. It returns the power supplies, fans, temperatures and redundancy of each chassis. It also
// returns the overall health of the system and of each chassis, which may be worse than every listed part.
func (d *redfishBMC) Sensors(ctx context.Context) (list []Sensor, err error) {
	err = d.do(ctx, func(s *redfish.ComputerSystem) error {
		list = append(list, sensorOf(cmp.Or(s.Name, "system"), SensorOther, s.Status, ""))
		all, err := d.session.Service.Chassis()
		if err != nil {
			return explainRedfish(d.config, err)
		}
		for _, c := range all {
			parts, err := sensorsOf(c)
			if err != nil {
				return explainRedfish(d.config, err)
			}
			list = append(list, parts...)
		}
		return nil
	})
	return list, err
}

func sensorsOf(c *redfish.Chassis) (list []Sensor, err error) {
	list = append(list, sensorOf(cmp.Or(c.Name, "chassis"), SensorOther, c.Status, ""))
	power, err := c.Power()
	if err != nil {
		return nil, err
	}
	if power != nil {
		for _, p := range power.PowerSupplies {
			list = append(list, sensorOf(p.Name, SensorOther, p.Status, ""))
		}
		for _, r := range power.Redundancy {
			list = append(list, sensorOf(cmp.Or(r.Name, "power supplies' redundancy"), SensorOther, r.Status, ""))
		}
	}
	thermal, err := c.Thermal()
	if err != nil || thermal == nil {
		return list, err
	}
	for _, f := range thermal.Fans {
		list = append(list, sensorOf(f.Name, SensorOther, f.Status, ""))
	}
	temperatures, err := temperaturesOf(c.GetClient(), cmp.Or(thermal.ODataID, strings.TrimSuffix(c.ODataID, "/")+"/Thermal"))
	return append(list, temperatures...), err
}

// coldBelow is a temperature in degrees C. If a sensor without lower thresholds reports a fault below this temperature,
// the fault is taken to be cold, not heat.
const coldBelow = 15

// temperaturesOf reads the temperatures of a Thermal resource. It omits sensors without a reading, such as the
// sensor of a port without a transceiver. It decodes the resource itself, because the client library turns null into 0.
func temperaturesOf(c common.Client, path string) (list []Sensor, err error) {
	response, err := c.Get(path)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	var thermal struct {
		Temperatures []struct {
			Name                                                                   string
			Status                                                                 common.Status
			ReadingCelsius                                                         *float64
			LowerThresholdNonCritical, LowerThresholdCritical, LowerThresholdFatal float64
		}
	}
	if err := json.NewDecoder(response.Body).Decode(&thermal); err != nil {
		return nil, fmt.Errorf("decode %s: %w", path, err)
	}
	names := map[string]int{}
	for _, t := range thermal.Temperatures {
		// Sensors with the same name are numbered. A sensor must keep its number even if an earlier sensor of that name
		// has no reading.
		if names[t.Name]++; names[t.Name] > 1 {
			t.Name = fmt.Sprintf("%s #%d", t.Name, names[t.Name])
		}
		if t.ReadingCelsius == nil {
			continue
		}
		s := sensorOf(t.Name, SensorTemperature, t.Status, fmt.Sprintf("%g degrees C", *t.ReadingCelsius))
		lower := max(coldBelow, t.LowerThresholdNonCritical, t.LowerThresholdCritical, t.LowerThresholdFatal)
		if s.Severity > SeverityFine && *t.ReadingCelsius <= lower {
			s.Kind = SensorCold
		}
		list = append(list, s)
	}
	return list, nil
}

var healthSeverities = map[common.Health]int{
	common.WarningHealth:  SeverityNonCritical,
	common.CriticalHealth: SeverityCritical,
}

// sensorOf converts a part's Redfish status to a Sensor. A part that is not installed counts as healthy.
func sensorOf(name, kind string, s common.Status, state string) Sensor {
	severity := max(healthSeverities[s.Health], healthSeverities[s.HealthRollup])
	if s.State == common.AbsentState {
		severity = SeverityFine
	}
	if state == "" {
		state = string(cmp.Or(common.Health(s.State), s.Health))
	}
	if severity > SeverityFine {
		state += fmt.Sprintf(", health %s", cmp.Or(s.HealthRollup, s.Health))
	}
	return Sensor{Name: printable(name), Kind: kind, Severity: severity, State: printable(state)}
}
