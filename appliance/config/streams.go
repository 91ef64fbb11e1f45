package config

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"slices"
	"time"
)

// Stream describes what a guest publishes on the station bus: one GOOSE stream, one Sampled Values stream, or all
// streams of an IED in an SCL file. Set exactly one of goose, sv and scd.
//
// A move pauses a guest only while every stream of its partners is on time. For a partner without streams, only
// the state of its host can be checked.
type Stream struct {
	// GOOSE is the reference of a GOOSE control block, such as MAIN1LD0/LLN0$GO$gcbTrip, at most 129 bytes.
	GOOSE string `yaml:"goose"`
	// SV is the svID of a Sampled Values stream, at most 129 bytes.
	SV string `yaml:"sv"`
	// SCD is the path of the station's SCL file (SCD, CID or ICD) of at most 32 MB. The CLI reads the file on the
	// machine where it runs, and replaces this entry by one entry for each stream of the IED. The cluster stores
	// those entries, so no server needs the file.
	SCD string `yaml:"scd"`
	// IED is the guest's IED name in the SCL file. Required with scd, and not allowed without it.
	IED string `yaml:"ied"`
	// Address is the stream's destination MAC address, such as 01:0c:cd:01:00:01. It lets the kernel drop unrelated
	// frames, which saves CPU time on a busy bus. Default: any address.
	Address string `yaml:"address"`
	// MaxTimeMs is the interval between GOOSE frames while nothing changes, in milliseconds, 0 to 3600000. The stream
	// counts as late after 1.5 times this interval. With scd, it applies to streams for which the file has no
	// MaxTime. Default 0: use the frames' timeAllowedToLive, which is 3 to 40 s for relays in service.
	MaxTimeMs int `yaml:"max_time_ms"`
	// ConfRev is the configuration revision (confRev) that GOOSE frames must have. Default 0: the value
	// of the first frame.
	ConfRev int `yaml:"conf_rev"`
	// OfPartner marks a stream that is published by the guest's partner outside the site, such as a hardware relay.
	// The guest moves only while that partner is able to trip. Default false.
	OfPartner bool `yaml:"of_partner"`
	// RatePerS is the sample rate of a Sampled Values stream, in samples per second, 2 to 65535. Default 4000, which
	// is 80 samples per cycle at 50 Hz.
	RatePerS int `yaml:"rate_per_s"`
	// Members lists the members of the data set whose quality counts, by their positions from 1, at most 256. For
	// GOOSE, a value without a quality of its own has the quality that follows it. For Sampled Values, a member is a
	// channel. Not allowed with scd. Default: all members.
	Members []int `yaml:"members"`
}

// DefaultRatePerS is the default of Stream.RatePerS.
const DefaultRatePerS = 4000

const (
	maxStreams   = 64
	maxMembers   = 256
	maxPosition  = 1500 // a data set must fit in an Ethernet frame
	maxReference = 129  // maximum length of an object reference in bytes (IEC 61850-7-2)
)

// defaultBootTimeout is the boot time of a guest that has no boot_timeout_s.
const defaultBootTimeout = 120 * time.Second

// BootTimeout returns how long the guest may take from a start or a reset until it publishes.
func (g Guest) BootTimeout() time.Duration {
	return cmp.Or(time.Duration(g.BootTimeoutS)*time.Second, defaultBootTimeout)
}

// Publishes reports whether the guest has streams of its own.
func (g Guest) Publishes() bool {
	return slices.ContainsFunc(g.Streams, func(s Stream) bool { return !s.OfPartner })
}

func (c *checker) streams(at string, streams []Stream) {
	c.must(len(streams) <= maxStreams, at, "%d streams, at most %d", len(streams), maxStreams)
	for i, s := range streams {
		c.stream(fmt.Sprintf("%s[%d]", at, i), s)
	}
}

func (c *checker) stream(at string, s Stream) {
	c.must(s.GOOSE != "" || s.SV != "" || s.SCD != "", at+".goose", "missing: want one of goose, sv and scd")
	c.must(s.SV == "" || s.GOOSE == "", at+".sv", "want one of goose, sv and scd: give each stream an entry of its own")
	c.must(s.SCD == "" || s.GOOSE == "" && s.SV == "", at+".scd",
		"want one of goose, sv and scd: give each an entry of its own")
	c.must(len(s.GOOSE) <= maxReference, at+".goose",
		"%d bytes, a reference has at most %d", len(s.GOOSE), maxReference)
	c.must(len(s.SV) <= maxReference, at+".sv", "%d bytes, an svID has at most %d", len(s.SV), maxReference)
	if s.SCD != "" {
		c.must(len(s.SCD) <= maxPath, at+".scd", "a path of %d bytes, at most %d", len(s.SCD), maxPath)
		c.must(s.IED != "", at+".ied", "missing: want the name of the guest's IED in the file")
	}
	c.must(s.IED == "" || s.SCD != "", at+".ied", "allowed only with scd")
	if s.Address != "" {
		hw, err := net.ParseMAC(s.Address)
		c.must(err == nil && len(hw) == 6, at+".address",
			"%.60q is not an Ethernet address, such as 01:0c:cd:01:00:01", s.Address)
	}
	c.between(at+".max_time_ms", s.MaxTimeMs, 0, 3_600_000)
	c.between(at+".conf_rev", s.ConfRev, 0, math.MaxUint32)
	c.between(at+".rate_per_s", s.RatePerS, 2, 65535)
	c.must(len(s.Members) <= maxMembers, at+".members", "%d members, at most %d", len(s.Members), maxMembers)
	c.must(len(s.Members) == 0 || s.SCD == "", at+".members",
		"not allowed with scd: import the streams first, then add it to one of them")
	for i, position := range s.Members {
		c.between(fmt.Sprintf("%s.members[%d]", at, i), position, 1, maxPosition)
	}
}
