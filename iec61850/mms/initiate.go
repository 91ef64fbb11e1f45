package mms

import (
	"bumpless/iec61850/ber"
	"bumpless/iec61850/data"
)

// Limits of an association.
const (
	MinPDU, MaxPDU = 64, 65000 // bytes
	maxOutstanding = 5         // requests in each direction
	version        = 1
)

var (
	// parameters are the supported conformance building blocks: str1, str2, vnam, valt and vlis.
	parameters = data.NewBits(11, 0, 1, 2, 3, 7)
	// services are status, getNameList, identify, read, write, getVariableAccessAttributes,
	// getNamedVariableListAttributes, informationReport, conclude and cancel.
	services = data.NewBits(85, 0, 1, 2, 4, 5, 6, 12, 79, 83, 84)
)

// Initiate answers an initiate request (ISO 9506-2, 8.2). It returns the response and the agreed size of a PDU in
// bytes. If that size is 0, the answer is an initiate error.
func Initiate(request []byte) (answer []byte, maxPDU int) {
	const tagSize, tagCalling, tagCalled, tagNesting, tagDetail = 0x80, 0x81, 0x82, 0x83, 0xa4
	const tagVersion, tagParameters, tagServices = 0x80, 0x81, 0x82
	e, err := ber.NewFullReader(request).Expect(tagInitiate, "initiate")
	if err != nil {
		return initiateOther.encode(tagInitiateError), 0
	}
	detail, _ := e.Find(tagDetail) // without it, the client has proposed no limit
	size := smaller(e, tagSize, MaxPDU)
	switch {
	case size < MinPDU:
		return initiateSize.encode(tagInitiateError), 0
	case smaller(detail, tagVersion, version) != version:
		return initiateVersion.encode(tagInitiateError), 0
	}
	agreed := append([]byte{parameters.Padding}, parameters.Bytes...)
	if proposed, ok := detail.Find(tagParameters); ok {
		var padded [3]byte
		copy(padded[:], proposed.Value)
		agreed[1] &= padded[1]
		agreed[2] &= padded[2]
	}
	return ber.Wrap(tagInitiateResponse,
		ber.AppendUnsigned(nil, tagSize, size),
		ber.AppendUnsigned(nil, tagCalling, smaller(e, tagCalling, maxOutstanding)),
		ber.AppendUnsigned(nil, tagCalled, smaller(e, tagCalled, maxOutstanding)),
		ber.AppendUnsigned(nil, tagNesting, smaller(e, tagNesting, MaxNesting)),
		ber.Wrap(tagDetail, []byte{tagVersion, 1, version}, ber.Wrap(tagParameters, agreed),
			ber.Wrap(tagServices, []byte{services.Padding}, services.Bytes)),
	), int(size)
}

// smaller returns the smaller of our limit and the number with the tag inside e. A missing or invalid number sets no
// limit.
func smaller(e ber.Element, tag byte, limit uint64) uint64 {
	e, _ = e.Find(tag) // Unsigned fails if it is missing
	n, err := e.Unsigned("proposal", 64)
	if err != nil {
		return limit
	}
	return min(n, limit)
}
