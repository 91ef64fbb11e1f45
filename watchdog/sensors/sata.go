package sensors

import (
	"context"
	"encoding/binary"
	"errors"
	"path/filepath"
	"regexp"

	"bumpless/watchdog/health"
)

// sata is a Source that reads the SMART attributes of each SATA disk.
type sata struct{ root }

func (s *sata) Name() string { return "sata" }

// wholeDisk matches the device name of a disk, but not of a partition.
var wholeDisk = regexp.MustCompile(`^sd[a-z]{1,3}$`)

func (s *sata) Read(context.Context) (list []health.Observation, err error) {
	var failed error
	for _, path := range s.glob("dev/sd*") {
		disk := filepath.Base(path)
		if !wholeDisk.MatchString(disk) {
			continue
		}
		b, err := page(path, askSATA)
		switch {
		case errors.Is(err, errNoSMART): // a USB stick, a disk behind a RAID controller
		case err != nil:
			failed = errors.Join(failed, err)
		default:
			list = append(list, sataObservations(disk, parseSATA(b))...)
		}
	}
	if len(list) == 0 && failed == nil {
		return nil, absent("no disk reports SMART data; the BMC monitors disks behind a RAID controller")
	}
	return list, failed
}

// smartAttributes maps a SMART attribute's ID to the first 4 bytes of its raw value. The attributes used here keep
// their count in these bytes. Vendors often use the other bytes for something else.
type smartAttributes map[byte]uint32

// parseSATA parses the SMART attribute table: 30 entries of 12 bytes, starting at offset 2.
func parseSATA(b []byte) smartAttributes {
	all := smartAttributes{}
	for i := range 30 {
		if a := b[2+12*i:]; a[0] != 0 {
			all[a[0]] = binary.LittleEndian.Uint32(a[5:])
		}
	}
	return all
}

// IDs of the SMART attributes that predict disk failures.
const (
	reallocated   = 5
	uncorrectable = 187
	timeouts      = 188
	pending       = 197
	offline       = 198
)

func sataObservations(disk string, a smartAttributes) []health.Observation {
	count := func(numbers ...byte) (sum float64) {
		for _, n := range numbers {
			sum += float64(a[n])
		}
		return sum
	}
	return []health.Observation{
		{Rule: "sata_unreadable", Component: disk, Value: max(count(pending), count(offline))},
		{Rule: "sata_errors", Component: disk, Value: count(reallocated, uncorrectable) + float64(a[timeouts]&0xffff)},
	}
}
