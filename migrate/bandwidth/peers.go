package bandwidth

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// # Several moves from one host
//
// The moves that leave a host divide the rate that each LAN allows. Each runs in its own process, and publishes a claim
// in a common directory at every measurement. A move takes only a part that no other claim holds, so the parts never
// add up to more than the LAN allows, apart from a trickle.
//
// Moves that copy get equal parts. A move that has sent all memory once asks for its turn. The move that asked first
// gets nearly the whole rate until it ends, and no other move stops its guest meanwhile. So a stop never competes with
// a bulk copy, and no move is refused because it had only a part of the link.

// claim is the state that a move publishes for the other moves of its host. Times are readings of hostTime.
type claim struct {
	Name  string        `json:"name"`
	At    time.Duration `json:"at_ns"`
	Busy  bool          `json:"busy"`     // the move has pages to send
	Asked time.Duration `json:"asked_ns"` // when the move asked for its turn; 0 if it has not
	// Parts maps an interface's name to the fraction of the LAN's allowed rate that the move holds. Rates holds the same
	// in bytes per second on the wire.
	Parts map[string]float64 `json:"parts"`
	Rates map[string]float64 `json:"rates"`
}

// The weights by which a LAN's rate is divided.
const (
	idleWeight = 1
	busyWeight = 16
	turnWeight = 512
)

const (
	// claimLasts is the age at which a claim is ignored, because its process has died or hangs.
	claimLasts = time.Second
	// claimKept is the age at which the file of a claim is removed.
	claimKept = time.Minute
	// maxClaim is the maximum size of a claim's file in bytes.
	maxClaim = 4096
	// wholeTurn is the fraction of its due part that a move must hold before its turn begins.
	wholeTurn = 0.9
)

// before reports whether c asked for its turn before other did.
func (c claim) before(other claim) bool {
	return c.Asked != 0 && (other.Asked == 0 || c.Asked < other.Asked || c.Asked == other.Asked && c.Name < other.Name)
}

// first reports whether c has asked for its turn before all claims in the list, which may include c.
func (c claim) first(list []claim) bool {
	for _, other := range list {
		if other.before(c) {
			return false
		}
	}
	return c.Asked != 0
}

func (c claim) weight(all []claim) float64 {
	switch {
	case c.first(all):
		return turnWeight
	case c.Busy:
		return busyWeight
	}
	return idleWeight
}

// divide returns the fraction of a LAN's allowed rate that c may hold now, and the fraction that is due to it once the
// other moves have seen its claim. theirs is the rate that the other moves hold, in bytes per second on the wire.
func (c claim) divide(lan string, others []claim) (part, due, theirs float64) {
	all := append([]claim{c}, others...)
	weights, free := c.weight(all), 1.0
	for _, other := range others {
		if held, uses := other.Parts[lan]; uses {
			weights, free, theirs = weights+other.weight(all), free-held, theirs+other.Rates[lan]
		}
	}
	due = c.weight(all) / weights
	return max(0, min(due, free)), due, theirs
}

// Peers is the directory in which the moves of a host publish their claims, and this move's name there. With the zero
// value, a move regards itself as alone. A move that cannot use the directory counts as other traffic for the rest, so
// errors are ignored.
type Peers struct{ Dir, Name string }

const claimSuffix = ".json"

func (p Peers) path() string { return filepath.Join(p.Dir, p.Name+claimSuffix) }

func (p Peers) publish(c claim) {
	if p.Dir == "" {
		return
	}
	text, _ := json.Marshal(c) // all numbers are finite
	if os.MkdirAll(p.Dir, 0o700) == nil && os.WriteFile(p.path()+".new", text, 0o600) == nil {
		_ = os.Rename(p.path()+".new", p.path())
	}
}

func (p Peers) withdraw() {
	if p.Dir != "" {
		_ = os.Remove(p.path())
	}
}

// others returns the current claims of the other moves.
func (p Peers) others(now time.Duration) (list []claim) {
	if p.Dir == "" {
		return nil
	}
	entries, _ := os.ReadDir(p.Dir)
	for _, e := range entries {
		path := filepath.Join(p.Dir, e.Name())
		if path == p.path() || !strings.HasSuffix(path, claimSuffix) {
			continue
		}
		switch c, err := readClaim(path); {
		case err != nil:
		case (now - c.At).Abs() < claimLasts:
			list = append(list, c)
		case (now - c.At).Abs() > claimKept:
			_ = os.Remove(path)
		}
	}
	return list
}

func readClaim(path string) (c claim, err error) {
	f, err := os.Open(path)
	if err != nil {
		return c, err
	}
	defer f.Close()
	err = json.NewDecoder(io.LimitReader(f, maxClaim)).Decode(&c)
	return c, err
}

// hostTime reads the wall clock, which all processes of the host share. A step of that clock hides the other moves'
// claims only until their next measurement.
func hostTime() time.Duration { return time.Duration(time.Now().UnixNano()) }
