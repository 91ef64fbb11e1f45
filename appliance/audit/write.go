package audit

import (
	"time"
)

// Draft of a record, before it is measured.
type Draft struct {
	Record
	Since     time.Duration // of loop.Now: from then on the guests' silences count
	Guests    []string      // that are measured
	UnderTest []string      // hosts
}
