package protection

import (
	"bumpless/iec61850/goose"
)

// Mode is how the guest publishes. A frame of ResetEtherType orders it, as it does a Reset.
type Mode string

// Modes. A guest begins with Publishes.
const (
	Publishes Mode = "publishes"
	Silent    Mode = "silent"  // it runs, and sends nothing
	InTest    Mode = "in-test" // its data set ends with a quality that says test
)

// Modes by the number that stands for them in the guest's shared memory.
var Modes = []Mode{Publishes, Silent, InTest}

// TestQuality is what a guest in test appends to its data set (IEC 61850-7-3, Quality).
var TestQuality = goose.Data{Kind: goose.BitString, Bytes: []byte{0, 0x10}, Padding: 3}
