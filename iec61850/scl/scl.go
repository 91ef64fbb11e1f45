// Package scl reads substation configuration files (IEC 61850-6: SCD, CID, ICD): which
// GOOSE and Sampled Values streams an IED publishes, and how they are addressed and timed. It also writes the file
// that describes a model.
//
// The file is untrusted input. It is parsed as a stream, with limits of 32 MiB, 32 nesting levels and 4096 control
// blocks.
package scl

import (
	"fmt"
	"io"
	"time"

	"bumpless/iec61850/ether"
)

// Limits for an SCL file. The largest of 208 public files has 2.8 MB and is 13 levels deep.
const (
	MaxBytes  = 32 << 20
	maxDepth  = 32
	maxBlocks = 4096
	maxIEDs   = 4096 // further IEDs are not listed
	maxName   = 255  // maximum bytes in an element name or an attribute value
)

// Kind is the protocol of a stream.
type Kind string

// The kinds of streams.
const (
	GOOSE Kind = "goose"
	SV    Kind = "sv"
)

// Stream is one control block of an IED.
type Stream struct {
	Kind Kind
	// Ref is the control block's reference. For GOOSE it is LD/LLN0$GO$NAME, as in the frames. For Sampled Values it
	// is LD/LLN0$MS$NAME, or LD/LLN0$US$NAME for unicast.
	Ref string
	// ID is goID or svID.
	ID string
	// DatSet is the data set's reference: LD/LLN0$NAME; "" when the block has none.
	DatSet  string
	ConfRev uint32
	// Address is nil when the file gives none.
	Address *Address
	// MinTime is the interval between GOOSE frames after an event, and MaxTime the interval while nothing changes. They
	// are 0 if the file does not specify them.
	MinTime, MaxTime time.Duration
	// SmpRate is the sample rate of Sampled Values, in the unit that SmpMod gives. ASDUs is the number of samples per
	// frame.
	SmpRate uint32
	SmpMod  SmpMod
	ASDUs   uint32
	// Line is the control block's line number in the file, starting at 1.
	Line int
}

// SmpMod is the unit of a sample rate (IEC 61850-7-2, SmpMod).
type SmpMod string

// The units of a sample rate. PerPeriod, samples per mains period, is the default.
const (
	PerPeriod SmpMod = "SmpPerPeriod"
	PerSecond SmpMod = "SmpPerSec"
	SecPerSmp SmpMod = "SecPerSmp"
)

// RatePerS returns the samples per second for the mains frequency hz. It returns 0 if the file specifies no rate, or
// gives it in seconds per sample.
func (s Stream) RatePerS(hz int) int {
	switch s.SmpMod {
	case PerPeriod:
		return int(s.SmpRate) * hz
	case PerSecond:
		return int(s.SmpRate)
	}
	return 0
}

// Address is the Ethernet addressing of a stream on the station or process bus.
type Address struct {
	MAC   ether.Addr
	APPID uint16
	VLAN  ether.VLAN // Present when the file gives a VLAN-ID
}

// Error describes a problem in an SCL file, and its position.
type Error struct {
	Line    int    // from 1
	Element string // with its parents, such as SCL/IED/AccessPoint
	Err     error
}

func (e *Error) Error() string {
	if e.Element == "" {
		return fmt.Sprintf("SCL file, line %d: %v", e.Line, e.Err)
	}
	return fmt.Sprintf("SCL file, line %d, %s: %v", e.Line, e.Element, e.Err)
}

func (e *Error) Unwrap() error { return e.Err }

// Published returns the streams that the named IED publishes, as they appear in the file. If the file has no such IED,
// the error lists some of the IEDs that it has.
func Published(r io.Reader, ied string) ([]Stream, error) {
	p := newParser(&bounded{r, MaxBytes + 1}, ied)
	if err := p.run(); err != nil {
		return nil, err
	}
	return p.streams()
}

// IED is a device that an SCL file describes.
type IED struct {
	Name string
	// MACs lists the Ethernet addresses of its access points. Most files have none.
	MACs []ether.Addr
}

// IEDs returns the devices in the file, at most 4096.
func IEDs(r io.Reader) ([]IED, error) {
	p := newParser(&bounded{r, MaxBytes + 1}, "")
	if err := p.run(); err != nil {
		return nil, err
	}
	var list []IED
	for _, name := range p.names {
		list = append(list, IED{name, p.macs[name]})
	}
	return list, nil
}
