package osi

import (
	"errors"
	"slices"
)

// Codes of SPDUs (ISO 8327-1, 8.3).
const (
	spduData       = 0x01 // also GIVE TOKENS, which precedes each data SPDU
	spduFinish     = 0x09
	spduDisconnect = 0x0a
	spduRefuse     = 0x0c
	spduConnect    = 0x0d
	spduAccept     = 0x0e
	spduAbort      = 0x19
)

// Codes of session parameters and of their groups.
const (
	sessionItem         = 0x05 // the group of sessionOptions and sessionVersion
	sessionDisconnect   = 0x11
	sessionOptions      = 0x13
	sessionRequirements = 0x14
	sessionVersion      = 0x16
	sessionReason       = 0x32
	sessionCalling      = 0x33
	sessionCalled       = 0x34
	sessionUserData     = 0xc1
	sessionExtendedData = 0xc2
)

// Values of session parameters.
const (
	version1, version2 = 1, 2
	duplex             = 2
	releaseTransport   = 1
	userAbort          = 2
	refusedByUser      = 2
)

var errSession = errors.New("a session PDU is truncated")

// cutUnit splits the first SPDU or parameter off b. Both have a code, a length of one or three bytes, and a value.
func cutUnit(b []byte) (code byte, value, rest []byte, err error) {
	if len(b) < 2 {
		return 0, nil, nil, errSession
	}
	code, length, b := b[0], int(b[1]), b[2:]
	if length == 0xff {
		if len(b) < 2 {
			return 0, nil, nil, errSession
		}
		length, b = int(b[0])<<8|int(b[1]), b[2:]
	}
	if length > len(b) {
		return 0, nil, nil, errSession
	}
	return code, b[:length], b[length:], nil
}

// findUnit returns the value of the first parameter in b that has one of the codes, or nil.
func findUnit(b []byte, codes ...byte) []byte {
	for {
		code, value, rest, err := cutUnit(b)
		if err != nil {
			return nil
		}
		if slices.Contains(codes, code) {
			return value
		}
		b = rest
	}
}

// unit returns an SPDU or a parameter whose value is the concatenation of the parts.
func unit(code byte, parts ...[]byte) []byte {
	value := slices.Concat(parts...)
	if len(value) < 0xff {
		return append([]byte{code, byte(len(value))}, value...)
	}
	return append([]byte{code, 0xff, byte(len(value) >> 8), byte(len(value))}, value...)
}

// sessionTerms returns the parameters that select a version and duplex operation.
func sessionTerms(version byte) []byte {
	return slices.Concat(
		unit(sessionItem, unit(sessionOptions, []byte{0}), unit(sessionVersion, []byte{version})),
		unit(sessionRequirements, []byte{0, duplex}))
}
