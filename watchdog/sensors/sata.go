package sensors

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"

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
		smart, err := readSATA(path)
		switch {
		case errors.Is(err, errNoSMART): // a USB stick, a disk behind a RAID controller
		case err != nil:
			failed = errors.Join(failed, err)
		default:
			list = append(list, smart.observations(disk)...)
		}
	}
	if len(list) == 0 && failed == nil {
		return nil, absent("no disk reports SMART data; the BMC monitors disks behind a RAID controller")
	}
	return list, failed
}

// smartReport is what a SATA disk reports about itself.
type smartReport struct {
	// data and thresholds are the responses to SMART READ DATA and SMART READ THRESHOLDS. Each has 30 entries of 12
	// bytes, starting at offset 2. thresholds is nil if the disk does not provide them.
	data, thresholds []byte
	// failing is the disk's own verdict (SMART RETURN STATUS).
	failing bool
}

// readSATA queries a disk. A regular file is a fixture: the data, optionally followed by the thresholds, and then by
// one byte that is not 0 if the disk predicts its failure.
func readSATA(path string) (r smartReport, err error) {
	r.data, err = page(path, func(fd uintptr, into []byte) error {
		if err := readSMARTPage(fd, smartReadData, into); err != nil {
			return err
		}
		if b := make([]byte, pageSize); readSMARTPage(fd, smartReadThresholds, b) == nil {
			r.thresholds = b
		}
		r.failing = predictsFailure(fd)
		return nil
	})
	if info, statErr := os.Stat(path); err == nil && statErr == nil && info.Mode().IsRegular() {
		f, err := os.Open(path)
		if err != nil {
			return r, err
		}
		defer f.Close()
		rest := make([]byte, pageSize+1)
		if n, _ := f.ReadAt(rest, pageSize); n >= pageSize {
			r.thresholds, r.failing = rest[:pageSize], rest[pageSize] != 0
		}
	}
	return r, err
}

// entries returns the entries of a SMART table by attribute ID.
func entries(table []byte) map[byte][]byte {
	all := map[byte][]byte{}
	for at := 2; at < 2+30*12 && at+12 <= len(table); at += 12 {
		if table[at] != 0 {
			all[table[at]] = table[at : at+12]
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

// IDs of the SMART attributes that hold a temperature. Heat is not damage, and the hwmon source reports it.
const airflowTemperature, driveTemperature = 190, 194

// damage describes why the disk is failing, or returns "".
func (r smartReport) damage() string {
	attributes, thresholds := entries(r.data), entries(r.thresholds)
	hot := false
	for _, id := range slices.Sorted(maps.Keys(attributes)) {
		preFailure, value := attributes[id][1]&1 != 0, attributes[id][3]
		threshold := byte(1) // the lowest valid value has reached every threshold
		if t := thresholds[id]; t != nil {
			threshold = t[1]
		}
		switch {
		case !preFailure || value == 0 || value > threshold || threshold >= 0xfe: // 0 and 0xfe on are reserved
		case id == airflowTemperature || id == driveTemperature:
			hot = true
		default:
			return fmt.Sprintf("the disk is failing: SMART attribute %d has reached its threshold", id)
		}
	}
	if r.failing && !hot {
		return "the disk predicts its own failure"
	}
	return ""
}

func (r smartReport) observations(disk string) []health.Observation {
	attributes := entries(r.data)
	// count returns the first 4 bytes of a raw value. Vendors often use the other bytes for something else.
	count := func(id byte) uint32 {
		if a := attributes[id]; a != nil {
			return binary.LittleEndian.Uint32(a[5:])
		}
		return 0
	}
	damage := health.Observation{Rule: "sata_damage", Component: disk, Text: r.damage()}
	if damage.Text != "" {
		damage.Value = 1
	}
	errorCount := float64(count(reallocated)) + float64(count(uncorrectable)) + float64(count(timeouts)&0xffff)
	return []health.Observation{
		damage,
		{Rule: "sata_unreadable", Component: disk, Value: float64(max(count(pending), count(offline)))},
		{Rule: "sata_errors", Component: disk, Value: errorCount},
	}
}
