package fence

import (
	"cmp"
	"context"
	"fmt"

	"github.com/stmcginnis/gofish/common"
	"github.com/stmcginnis/gofish/redfish"
)

// Sensors implements Board. It returns the power supplies, fans, temperatures and redundancy of each chassis. It also
// returns the overall health of the system and of each chassis, which may be worse than that of any listed part.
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
	for _, t := range thermal.Temperatures {
		list = append(list, sensorOf(t.Name, SensorTemperature, t.Status,
			fmt.Sprintf("%g degrees C", t.ReadingCelsius)))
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
