package evidence

import (
	"time"
)

// Draft is a record that does not have its measurements yet.
type Draft struct {
	Record
	Since     time.Time // a gap counts if it ends after this time
	Until     time.Time // if set, a gap counts only if it begins before this time
	Guests    []string  // the guests to measure
	UnderTest []string  // the hosts involved in the event
}
