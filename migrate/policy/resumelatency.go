package policy

import "slices"

// ResumeLatencies holds the resume latencies of a guest's last moves to one host, in ms, oldest first. The resume
// latency is the time from the guest's resume at the destination to its first network frame. It adds to the guest's
// blackout after the point at which the move could be rolled back, so it is subtracted from the downtime budget in
// advance. Under emulation it is 50 to 100 ms, because QEMU translates the guest's code again.
type ResumeLatencies []int

// ResumeLatencyCount is the number of measurements that ResumeLatencies keeps.
const ResumeLatencyCount = 5

// Add returns the list with a new measurement appended. It drops the oldest measurement if the list is full.
func (w ResumeLatencies) Add(ms int) ResumeLatencies {
	w = append(slices.Clone(w), max(1, ms))
	return w[max(0, len(w)-ResumeLatencyCount):]
}

// Keep returns how much of the downtime budget to reserve for the resume latency, in ms. That is the second largest of
// the last five measurements. The largest may be an outlier from a busy host, and would cause every move to be refused
// until it left the list. If there are fewer than five measurements, the default value standard fills the gaps.
func (w ResumeLatencies) Keep(standard int) int {
	all := slices.Clone(w[max(0, len(w)-ResumeLatencyCount):])
	for len(all) < ResumeLatencyCount {
		all = append(all, standard)
	}
	slices.Sort(all)
	return all[len(all)-2]
}
