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

// ptp is a Source that queries linuxptp's ptp4l through its management socket.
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

// PTPState returns the state of this host's clock for guests: "locked" or "unlocked", followed by the offset from the
// grandmaster in ns if there is one, or "unknown" if ptp4l does not respond. fixture is as Options.Root.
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

// ptpLocked is the largest offset, in ns, at which the clock counts as locked (IEC/IEEE 61850-9-3).
const ptpLocked = 1000

// ptpDomains are the default domains of IEC/IEEE 61850-9-3 and of IEEE C37.238. Both are tried, because ptp4l responds
// only in its own domain.
var ptpDomains = []byte{0, 254}

// ptpTimeout is how long to wait for a reply from the local ptp4l.
const ptpTimeout = 500 * time.Millisecond

func askPTP(ctx context.Context, path string) (s ptpStatus, err error) {
	dir, err := os.MkdirTemp("", "bumpless-ptp-") // ptp4l can reply only to a named socket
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
		if err = conn.SetDeadline(time.Now().Add(ptpTimeout)); err != nil {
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

// ptpRequest returns the management message GET TIME_STATUS_NP.
func ptpRequest(domain byte) []byte {
	b := make([]byte, ptpData)
	b[0], b[1], b[4], b[32], b[33] = ptpManagement, ptpVersion, domain, ptpControl, ptpNoInterval
	binary.BigEndian.PutUint16(b[2:], ptpData)
	for i := range ptpIdentitySize {
		b[ptpTarget+i] = 0xff
	}
	binary.BigEndian.PutUint16(b[ptpTLV:], managementTLV)
	binary.BigEndian.PutUint16(b[ptpTLV+2:], 2) // TLV length: only the 2-byte management ID
	binary.BigEndian.PutUint16(b[ptpTLV+4:], timeStatusNP)
	return b
}

type ptpStatus struct {
	offset      int64 // from the grandmaster, in ns
	grandmaster bool  // a grandmaster exists and its messages arrive
}

func parsePTP(b []byte) (s ptpStatus, err error) {
	if len(b) < ptpLength {
		return s, fmt.Errorf("an answer of %d bytes, want %d", len(b), ptpLength)
	}
	if b[0]&0x0f != ptpManagement || binary.BigEndian.Uint16(b[ptpTLV:]) != managementTLV ||
		binary.BigEndian.Uint16(b[ptpTLV+4:]) != timeStatusNP {
		return s, errors.New("the reply is not TIME_STATUS_NP")
	}
	s.offset = int64(binary.BigEndian.Uint64(b[ptpData:]))
	// When the grandmaster is lost, a clock that can become master clears gmPresent. A slave-only clock keeps
	// gmPresent set, but clears the ingress time.
	s.grandmaster = binary.BigEndian.Uint32(b[ptpGMPresent:]) != 0 && binary.BigEndian.Uint64(b[ptpIngressTime:]) != 0
	return s, nil
}

// observations converts the status. It omits the offset without a grandmaster, because ptp4l then reports a stale one.
func (s ptpStatus) observations() []health.Observation {
	if !s.grandmaster {
		return []health.Observation{condition("ptp_source", "ptp4l", "no grandmaster"), {
			Rule:         "ptp_offset",
			Component:    "ptp4l",
			DisplayValue: "not known without a grandmaster",
		}}
	}
	return []health.Observation{condition("ptp_source", "ptp4l", ""), {
		Rule:      "ptp_offset",
		Component: "ptp4l",
		Value:     math.Abs(float64(s.offset)),
	}}
}
