package mergingunit

import (
	"math"

	"bumpless/iec61850/sv"
)

// RMS currents of the simulated 110 kV feeder, in amperes.
const (
	LoadA  = 500
	FaultA = 8000 // of a short circuit from phase A to earth
)

const (
	frequencyHz = 50
	voltage10mV = 63_500_00 // RMS, phase to earth
)

// waves returns the eight channels of the data set PhsMeas1 at time t, in seconds.
func waves(t float64, fault bool) (m [sv.Channels]sv.Measurement) {
	for phase := range 3 {
		angle := 2*math.Pi*frequencyHz*t - float64(phase)*2*math.Pi/3
		amperes, lag, voltage := float64(LoadA), 0.3, float64(voltage10mV)
		if fault && phase == 0 {
			amperes, lag, voltage = FaultA, 1.4, voltage/4
		}
		m[phase].Value = int32(amperes * 1000 * math.Sqrt2 * math.Sin(angle-lag))
		m[4+phase].Value = int32(voltage * math.Sqrt2 * math.Sin(angle))
		m[3].Value += m[phase].Value
		m[7].Value += m[4+phase].Value
	}
	return m
}
