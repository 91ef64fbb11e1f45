package sensors

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"time"

	"bumpless/watchdog/health"
)

// ptp asks linuxptp's ptp4l, which has a socket for management messages.
type ptp struct{ root }

func (p *ptp) Name() string { return "ptp" }

// ptpSockets are ptp4l's `uds_address`, by default and on systems without /var/run.
var ptpSockets = []string{"var/run/ptp4l", "run/ptp4l"}

func (p *ptp) Read(ctx context.Context) ([]health.Observation, error) {
	for _, s := range ptpSockets {
		path := p.path(s)
		if !exists(path) {
			continue
		}
		status, err := askPTP(ctx, path)
		if err != nil {
			return nil, fmt.Errorf("ptp4l does not answer at %s: %w", path, err)
		}
		return status.observations(), nil
	}
	return nil, absent("no ptp4l runs")
}

// PTPState is that of this host's clock, in a word for guests: "locked" and "unlocked" with the
// offset from the grandmaster in ns, or "unknown" where no ptp4l answers. fixture is Options.Root.
func PTPState(ctx context.Context, fixture string) string {
	p := ptp{root(fixture)}
	for _, s := range ptpSockets {
		status, err := askPTP(ctx, p.path(s))
		switch {
		case err != nil:
			continue
		case status.grandmaster && max(status.offset, -status.offset) <= ptpLocked:
			return fmt.Sprintf("locked %d", status.offset)
		case status.grandmaster:
			return fmt.Sprintf("unlocked %d", status.offset)
		}
		return "unlocked"
	}
	return "unknown"
}

// ptpLocked is the largest offset of a clock that substations rely on, in ns (IEC/IEEE 61850-9-3).
const ptpLocked = 1000

// ptpDomains are asked in turn, since ptp4l answers in its own only: that of IEC/IEEE 61850-9-3,
// and that of IEEE C37.238.
var ptpDomains = []byte{0, 254}

// ptpWait for an answer of a process on this machine.
const ptpWait = 500 * time.Millisecond

func askPTP(ctx context.Context, path string) (s ptpStatus, err error) {
	dir, err := os.MkdirTemp("", "bumpless-ptp-") // ptp4l answers to a socket with a name
	if err != nil {
		return s, err
	}
	defer os.RemoveAll(dir)
	local := &net.UnixAddr{Net: "unixgram", Name: filepath.Join(dir, "socket")}
	conn, err := net.DialUnix("unixgram", local, &net.UnixAddr{Net: "unixgram", Name: path})
	if err != nil {
		return s, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	answer := make([]byte, 1500)
	for _, domain := range ptpDomains {
		if err = conn.SetDeadline(time.Now().Add(ptpWait)); err != nil {
			return s, err
		}
		if _, err = conn.Write(ptpRequest(domain)); err != nil {
			return s, err
		}
		n, failed := conn.Read(answer)
		if failed == nil {
			return parsePTP(answer[:n])
		}
		err = failed
	}
	return s, err
}

// Offsets and values of a management message (IEEE 1588-2019, 13.3, 15.4 and 15.5), and of
// ptp4l's own TIME_STATUS_NP (linuxptp, tlv.h).
const (
	ptpManagement   = 0x0d
	ptpVersion      = 2
	ptpTarget       = 34 // port identity, all ones for every port
	ptpTLV          = 48
	ptpData         = 54
	ptpLength       = 104 // with TIME_STATUS_NP
	ptpIngressTime  = 62
	ptpGMPresent    = 92
	managementTLV   = 1
	timeStatusNP    = 0xc000
	ptpControl      = 4    // of a management message
	ptpNoInterval   = 0x7f // logMessageInterval
	ptpIdentitySize = 10
)

// ptpRequest is GET TIME_STATUS_NP.
func ptpRequest(domain byte) []byte {
	b := make([]byte, ptpData)
	b[0], b[1], b[4], b[32], b[33] = ptpManagement, ptpVersion, domain, ptpControl, ptpNoInterval
	binary.BigEndian.PutUint16(b[2:], ptpData)
	for i := range ptpIdentitySize {
		b[ptpTarget+i] = 0xff
	}
	binary.BigEndian.PutUint16(b[ptpTLV:], managementTLV)
	binary.BigEndian.PutUint16(b[ptpTLV+2:], 2) // the TLV's length: its identifier
	binary.BigEndian.PutUint16(b[ptpTLV+4:], timeStatusNP)
	return b
}

type ptpStatus struct {
	offset      int64 // from the grandmaster, in ns
	grandmaster bool  // there is one, and its messages come
}

func parsePTP(b []byte) (s ptpStatus, err error) {
	if len(b) < ptpLength {
		return s, fmt.Errorf("an answer of %d bytes, want %d", len(b), ptpLength)
	}
	if b[0]&0x0f != ptpManagement || binary.BigEndian.Uint16(b[ptpTLV:]) != managementTLV || binary.BigEndian.Uint16(b[ptpTLV+4:]) != timeStatusNP {
		return s, errors.New("it answers something else than TIME_STATUS_NP")
	}
	s.offset = int64(binary.BigEndian.Uint64(b[ptpData:]))
	// A clock that may be a master says that the grandmaster is not present; one that may not
	// goes on to say that it is, and has no time of its last message.
	s.grandmaster = binary.BigEndian.Uint32(b[ptpGMPresent:]) != 0 && binary.BigEndian.Uint64(b[ptpIngressTime:]) != 0
	return s, nil
}

// observations: the offset counts only while there is a grandmaster. It stays as it was when
// that has gone.
func (s ptpStatus) observations() []health.Observation {
	if !s.grandmaster {
		return []health.Observation{condition("ptp_source", "ptp4l", "no grandmaster"), {Rule: "ptp_offset", Component: "ptp4l", DisplayValue: "not known without a grandmaster"}}
	}
	return []health.Observation{condition("ptp_source", "ptp4l", ""), {Rule: "ptp_offset", Component: "ptp4l", Value: math.Abs(float64(s.offset))}}
}
