package fence

import "context"

// Sensor is a BMC's reading for one component of its server.
type Sensor struct {
	Name string `json:"name"`
	Kind string `json:"kind"` // SensorTemperature, SensorCold or SensorOther
	// Severity is the BMC's rating of the reading: 0 normal, 1 non-critical, 2 critical, 3 non-recoverable.
	Severity int `json:"severity"`
	// State is the reading as text, such as "42 degrees C" or "Redundancy Lost".
	State string `json:"state"`
}

// Kinds of sensors. SensorCold is a temperature sensor that is below a lower threshold. SensorOther covers voltages,
// fans, power supplies, memory and redundancy.
const (
	SensorTemperature = "temperature"
	SensorCold        = "cold"
	SensorOther       = "other"
)

// Severities of a Sensor.
const (
	SeverityFine = iota
	SeverityNonCritical
	SeverityCritical
	SeverityNonRecoverable
)

// Board reads a BMC's sensors.
type Board interface {
	Sensors(ctx context.Context) ([]Sensor, error)
	// Close ends the session, if there is one.
	Close()
}
