// Package protection defines what the protection guest and the tests share: the guest's settings, its GOOSE data set,
// its control frames, and the checksummed pages and blocks with which it detects corruption.
package protection

import (
	"fmt"

	"bumpless/iec61850/data"
)

// Report is the guest's GOOSE data set, with the fields in wire sequence. The counters start at the guest's boot.
type Report struct {
	BootID       uint32 // random at each boot; distinguishes a restart from a move
	PagesWritten uint64
	VerifyPasses uint64 // passes over all of the dirtied memory
	CorruptPages uint64 // pages found lost, stale or damaged
	SVReceived   uint64 // samples
	SVLost       uint64 // samples
	Trip         bool   // the overcurrent element trips
	DiskWritten  uint64 // flushed writes in the disk's lifetime; 0 without a disk and until the guest has read it
	DiskPasses   uint64 // passes over all of the disk's blocks
	DiskCorrupt  uint64 // blocks found lost, stale or damaged, and I/O errors
	LoadRounds   uint64 // successful workload rounds; 0 without a workload
	LoadFailures uint64 // workload rounds that failed or gave a wrong result
	DiskErrors   uint64 // the I/O errors among DiskCorrupt
}

// The number of members of the guest's GOOSE data set, and its version.
const (
	members = 13
	ConfRev = 4
)

// DataSet encodes the report.
func (r Report) DataSet() []data.Value {
	number := func(n uint64) data.Value { return data.Value{Kind: data.Unsigned, Uint: n} }
	return []data.Value{
		number(uint64(r.BootID)), number(r.PagesWritten), number(r.VerifyPasses), number(r.CorruptPages),
		number(r.SVReceived), number(r.SVLost), {Kind: data.Boolean, Bool: r.Trip},
		number(r.DiskWritten), number(r.DiskPasses), number(r.DiskCorrupt),
		number(r.LoadRounds), number(r.LoadFailures), number(r.DiskErrors),
	}
}

// ParseReport decodes a data set. It ignores the quality member that a guest in test mode appends.
func ParseReport(set []data.Value) (Report, error) {
	if n := len(set); n > 0 && set[n-1].Kind == data.BitString {
		set = set[:n-1]
	}
	if len(set) != members {
		return Report{}, fmt.Errorf("parse the guest's report: %d members, want %d", len(set), members)
	}
	var n [members]uint64
	for i, d := range set {
		if i == trip {
			if d.Kind != data.Boolean {
				return Report{}, fmt.Errorf("parse the guest's report: member %d is not a boolean", i)
			}
			continue
		}
		if d.Kind != data.Unsigned {
			return Report{}, fmt.Errorf("parse the guest's report: member %d is not an unsigned integer", i)
		}
		n[i] = d.Uint
	}
	if n[0]>>32 != 0 {
		return Report{}, fmt.Errorf("parse the guest's report: the boot id %d has more than 32 bits", n[0])
	}
	return Report{BootID: uint32(n[0]), PagesWritten: n[1], VerifyPasses: n[2], CorruptPages: n[3],
		SVReceived: n[4], SVLost: n[5], Trip: set[trip].Bool, DiskWritten: n[7], DiskPasses: n[8], DiskCorrupt: n[9],
		LoadRounds: n[10], LoadFailures: n[11], DiskErrors: n[12]}, nil
}

// trip is the index of Report.Trip, the only boolean in the data set.
const trip = 6
