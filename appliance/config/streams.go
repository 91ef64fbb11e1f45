package config

import (
	"fmt"
	"math"
	"net"
)

// Stream is what a guest publishes on the station bus: one GOOSE or Sampled Values stream,
// or all that an SCL file says of an IED. Exactly one of GOOSE, SV and SCD is required.
//
// Before a planned stop each stream of the guest's partners must be on time. A guest without
// streams is a partner of whom only its host is known.
type Stream struct {
	// GOOSE control block's reference, such as MAIN1LD0/LLN0$GO$gcbTrip.
	GOOSE string `yaml:"goose"`
	// SV is the svID of Sampled Values.
	SV string `yaml:"sv"`
	// SCD is the station's SCL file (also CID or ICD) of at most 32 MB, and IED the guest's name in it.
	// The command line reads the file on the machine where it runs, and replaces the entry by one for
	// each stream of that IED. The cluster stores those entries, so no server needs the file.
	SCD string `yaml:"scd"`
	IED string `yaml:"ied"`
	// Address that the stream is sent to; default any. With one the kernel drops what is not
	// expected, which saves CPU time on a busy bus.
	Address string `yaml:"address"`
	// MaxTimeMs between two GOOSE frames when nothing changes: a stream is late half as
	// much later. Default 0: timeAllowedToLive counts, which is 3 to 40 s at relays in
	// service. With SCD it is for streams of which the file does not say it.
	MaxTimeMs int `yaml:"max_time_ms"`
	// ConfRev is the configuration revision (confRev) that GOOSE frames must have. Default 0: the value
	// of the first frame.
	ConfRev int `yaml:"conf_rev"`
	// OfPartner: not the guest publishes it, but its partner outside of the site, such as a relay
	// of its own hardware. The guest is moved only while that is able to trip. Default false.
	OfPartner bool `yaml:"of_partner"`
	// RatePerS of Sampled Values; default 4000, 80 in each period of 50 Hz.
	RatePerS int `yaml:"rate_per_s"`
}

const (
	maxStreams   = 64
	maxReference = 129 // bytes of an object reference (IEC 61850-7-2)
)

func (c *checker) streams(at string, streams []Stream) {
	c.must(len(streams) <= maxStreams, at, "%d streams, at most %d", len(streams), maxStreams)
	for i, s := range streams {
		c.stream(fmt.Sprintf("%s[%d]", at, i), s)
	}
}

func (c *checker) stream(at string, s Stream) {
	c.must(s.GOOSE != "" || s.SV != "" || s.SCD != "", at+".goose", "missing: want one of goose, sv and scd")
	c.must(s.SV == "" || s.GOOSE == "", at+".sv", "want one of goose, sv and scd: give each stream an entry of its own")
	c.must(s.SCD == "" || s.GOOSE == "" && s.SV == "", at+".scd", "want one of goose, sv and scd: give each an entry of its own")
	c.must(len(s.GOOSE) <= maxReference, at+".goose", "%d bytes, a reference has at most %d", len(s.GOOSE), maxReference)
	c.must(len(s.SV) <= maxReference, at+".sv", "%d bytes, an svID has at most %d", len(s.SV), maxReference)
	if s.SCD != "" {
		c.must(len(s.SCD) <= maxPath, at+".scd", "a path of %d bytes, at most %d", len(s.SCD), maxPath)
		c.must(s.IED != "", at+".ied", "missing: want the name of the guest's IED in the file")
	}
	c.must(s.IED == "" || s.SCD != "", at+".ied", "only with scd")
	if s.Address != "" {
		hw, err := net.ParseMAC(s.Address)
		c.must(err == nil && len(hw) == 6, at+".address", "%.60q is not an Ethernet address, such as 01:0c:cd:01:00:01", s.Address)
	}
	c.between(at+".max_time_ms", s.MaxTimeMs, 0, 3_600_000)
	c.between(at+".conf_rev", s.ConfRev, 0, math.MaxUint32)
	c.between(at+".rate_per_s", s.RatePerS, 2, 65535)
}
