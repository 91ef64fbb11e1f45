package output

import (
	"strconv"

	"bumpless/appliance/host/latency"
)

// PrintLatency of a host's CPUs.
func PrintLatency(s *Screen, list []latency.CPU) {
	rows := [][]string{{"CPU", "WAKES", "MEDIAN", "99.9 %", "LONGEST"}}
	late := false
	for _, c := range list {
		if c.Error != "" {
			s.Printf("CPU %d was not measured: %s\n", c.CPU, c.Error)
			continue
		}
		us := func(n int) string { return strconv.Itoa(n) + " µs" }
		rows = append(rows, []string{strconv.Itoa(c.CPU), strconv.Itoa(c.Samples), us(c.MedianUs), us(c.P999Us), us(c.MaxUs)})
		late = late || c.MaxUs > latency.VendorsUs
	}
	if len(rows) > 1 {
		Table(s, rows)
	}
	if late {
		s.Printf("Protection in a guest is late by that; vendors allow %d µs. `bumpless doctor` names what of this host delays guests;\nlook then for the firmware's own interrupts (SMI) in its settings.\n", latency.VendorsUs)
	}
}
