package clock

import "golang.org/x/sys/unix"

// Synchronised reports whether a time service, such as NTP or PTP, keeps the wall clock right (adjtimex(2)).
func Synchronised() bool {
	var t unix.Timex
	state, err := unix.Adjtimex(&t) // only reads, because no mode bits are set
	return err == nil && state != unix.TIME_ERROR && t.Status&unix.STA_UNSYNC == 0
}
