package audit

import (
	"time"
)

// Draft is a record that does not have its measurements yet.
type Draft struct {
	Record
	Since     time.Duration // start of the period in which blackouts are measured, on the monotonic clock
	Guests    []string      // the guests to measure
	UnderTest []string      // the hosts involved in the event
}
