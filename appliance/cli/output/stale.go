package output

import (
	"fmt"

	"bumpless/appliance/api"
)

// StaleWarning returns a warning if the host's knowledge of the site is missing or may be stale, and "" otherwise. A
// host without a leader cannot know whether it has missed changes.
func StaleWarning(s api.Status) string {
	switch {
	case s.Index == 0 && s.Leader == "":
		return "the site is not known yet: no leader"
	case s.Index == 0:
		return fmt.Sprintf("the site is not known yet: %s is the leader, but %s has not received the Raft log yet",
			s.Leader, s.Host)
	case s.Leader == "":
		return "no leader is known: this information may be out of date"
	}
	return ""
}
