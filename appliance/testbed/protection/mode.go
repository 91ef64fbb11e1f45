package protection

import (
	"bumpless/iec61850/data"
)

// Mode selects how the guest publishes GOOSE. A test sets it with a control frame of type ResetEtherType.
type Mode string

// The publishing modes. A guest starts in Settings.Mode.
const (
	Publishes Mode = "publishes"
	Silent    Mode = "silent"  // the guest runs but sends nothing
	InTest    Mode = "in-test" // the data set ends with a quality member whose test bit is set
	Hung      Mode = "hung"    // the application stops for good, with its heartbeat; the kernel keeps running
)

// Modes lists all modes. The guest stores its mode in shared memory as an index into this list.
var Modes = []Mode{Publishes, Silent, InTest, Hung}

// TestQuality is what a guest in test appends to its data set (IEC 61850-7-3, Quality).
var TestQuality = data.Value{Kind: data.BitString, Bytes: []byte{0, 0x10}, Padding: 3}
