package output

import (
	"fmt"

	"bumpless/appliance/api"
)

// Age is a warning that what a host knows of the site may be old, "" when it hears
// from a leader. A host that is cut off has nothing newer, and does not know it.
func Age(s api.Status) string {
	switch {
	case s.Index == 0 && s.Leader == "":
		return "the site is not known yet: no leader"
	case s.Index == 0:
		return fmt.Sprintf("the site is not known yet: %s leads, and %s has its log still to come", s.Leader, s.Host)
	case s.Leader == "":
		return fmt.Sprintf("no leader is known: what follows is as of log entry %d and may be old", s.Index)
	}
	return ""
}
