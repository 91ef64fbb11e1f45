package output

import (
	"strconv"

	"bumpless/appliance/host/latency"
)

// PrintLatency prints a table of the wake-up latency of each CPU, and advice if the latency is too high.
func PrintLatency(s *Screen, list []latency.CPU) {
	rows := [][]string{{"CPU", "WAKES", "MEDIAN", "99.9 %", "LONGEST"}}
	late := false
	for _, c := range list {
		if c.Error != "" {
			s.Printf("CPU %d was not measured: %s\n", c.CPU, c.Error)
			continue
		}
		us := func(n int) string { return strconv.Itoa(n) + " µs" }
		rows = append(rows,
			[]string{strconv.Itoa(c.CPU), strconv.Itoa(c.Samples), us(c.MedianUs), us(c.P999Us), us(c.MaxUs)})
		late = late || c.MaxUs > latency.VendorsUs
	}
	if len(rows) > 1 {
		Table(s, rows)
	}
	if late {
		s.Printf("These latencies delay protection in a guest; vendors allow %d µs. Run `bumpless doctor` to find "+
			"host settings that delay guests.\n"+
			"Then check the firmware settings for sources of system management interrupts (SMI).\n",
			latency.VendorsUs)
	}
}
