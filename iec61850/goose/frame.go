package goose

import (
	"encoding/binary"
	"errors"
	"fmt"

	"bumpless/iec61850/ber"
	"bumpless/iec61850/data"
)

// Size limits of a GOOSE frame.
const (
	maxPDU     = 1500 // bytes, header included: GOOSE is never fragmented
	maxText    = 129  // bytes of an object reference (IEC 61850-7-2)
	headerSize = 8
)

var (
	errTooLong     = errors.New("too long")
	errNoReference = errors.New("goosePdu has no gocbRef, so its stream cannot be identified")
)

// simulated is the S bit of Reserved1 (IEC 61850-8-1, annex C).
const simulated = 0x8000

// EtherType is the EtherType of GOOSE frames.
const EtherType = 0x88b8

// Frame is the part of a GOOSE frame that follows the EtherType.
type Frame struct {
	APPID     uint16
	Simulated bool // the S bit of the header
	PDU       PDU
	// Deviations lists how a received frame violates the standard. The frame is still usable. The list helps an
	// engineer to find a faulty device.
	Deviations ber.Deviations
}

// PDU is goosePdu (IEC 61850-8-1, annex A).
type PDU struct {
	GocbRef             string
	TimeAllowedToLiveMs uint32
	DatSet              string
	GoID                string // omitted from the frame if empty
	T                   data.Timestamp
	StNum               uint32
	SqNum               uint32
	Simulation          bool
	ConfRev             uint32
	NdsCom              bool
	AllData             []data.Value
}

// Tags of goosePdu, context-specific.
const (
	tagPDU     = 0x61
	tagGocbRef = 0x80 + iota - 1
	tagTimeAllowedToLive
	tagDatSet
	tagGoID
	tagT
	tagStNum
	tagSqNum
	tagSimulation
	tagConfRev
	tagNdsCom
	tagNumDatSetEntries
	tagAllData = 0xab
)

// Marshal encodes the frame: APPID, length, reserved fields and goosePdu.
func Marshal(f Frame) ([]byte, error) {
	body, err := marshalPDU(f.PDU)
	if err != nil {
		return nil, fmt.Errorf("encode GOOSE %q: %w", f.PDU.GocbRef, err)
	}
	body = ber.Append(nil, tagPDU, body)
	if headerSize+len(body) > maxPDU {
		return nil, fmt.Errorf("encode GOOSE %q: %w: %d bytes, at most %d fit a frame",
			f.PDU.GocbRef, errTooLong, headerSize+len(body), maxPDU)
	}
	out := make([]byte, headerSize, headerSize+len(body))
	binary.BigEndian.PutUint16(out[0:], f.APPID)
	binary.BigEndian.PutUint16(out[2:], uint16(headerSize+len(body)))
	if f.Simulated {
		binary.BigEndian.PutUint16(out[4:], simulated)
	}
	return append(out, body...), nil
}

func marshalPDU(p PDU) ([]byte, error) {
	for _, f := range []struct{ what, text string }{{"gocbRef", p.GocbRef}, {"datSet", p.DatSet}, {"goID", p.GoID}} {
		if err := ber.CheckText(f.text, maxText); err != nil {
			return nil, fmt.Errorf("%s: %w", f.what, err)
		}
	}
	if len(p.AllData) > data.MaxElements {
		return nil, fmt.Errorf("%d data set entries, at most %d are allowed", len(p.AllData), data.MaxElements)
	}
	all, err := data.AppendAll(nil, p.AllData)
	if err != nil {
		return nil, fmt.Errorf("allData%w", err)
	}
	var b []byte
	b = ber.Append(b, tagGocbRef, []byte(p.GocbRef))
	b = ber.AppendUnsigned(b, tagTimeAllowedToLive, uint64(p.TimeAllowedToLiveMs))
	b = ber.Append(b, tagDatSet, []byte(p.DatSet))
	if p.GoID != "" {
		b = ber.Append(b, tagGoID, []byte(p.GoID))
	}
	t := p.T.Bytes()
	b = ber.Append(b, tagT, t[:])
	b = ber.AppendUnsigned(b, tagStNum, uint64(p.StNum))
	b = ber.AppendUnsigned(b, tagSqNum, uint64(p.SqNum))
	b = ber.AppendBool(b, tagSimulation, p.Simulation)
	b = ber.AppendUnsigned(b, tagConfRev, uint64(p.ConfRev))
	b = ber.AppendBool(b, tagNdsCom, p.NdsCom)
	b = ber.AppendUnsigned(b, tagNumDatSetEntries, uint64(len(p.AllData)))
	return ber.Append(b, tagAllData, all), nil
}

// Unmarshal decodes the bytes that follow the EtherType. It uses goosePdu's own length, because some devices send a
// wrong length in the header, and Ethernet padding, a signature (IEC 62351-6) or a PRP trailer may follow the PDU.
//
// Violations of the standard are recorded in Deviations. Unmarshal returns an error only if the frame lacks a valid
// goosePdu, gocbRef, timeAllowedToLive, stNum or sqNum.
func Unmarshal(b []byte) (Frame, error) {
	if len(b) < headerSize {
		return Frame{}, fmt.Errorf("decode GOOSE: %d bytes, the header has %d: %w",
			len(b), headerSize, ber.ErrTruncated)
	}
	f := Frame{APPID: binary.BigEndian.Uint16(b), Simulated: binary.BigEndian.Uint16(b[4:])&simulated != 0}
	outer, err := ber.NewReader(b[headerSize:min(len(b), maxPDU)], headerSize).Expect(tagPDU, "goosePdu")
	if err != nil {
		return Frame{}, fmt.Errorf("decode GOOSE: %w", err)
	}
	f.Deviations.CheckLength(int(binary.BigEndian.Uint16(b[2:])), outer, len(b))
	fields := outer.Fields(&f.Deviations)
	if f.PDU, err = unmarshalPDU(&fields, &f.Deviations); err != nil {
		return Frame{}, fmt.Errorf("decode GOOSE: %w", err)
	}
	return f, nil
}

func unmarshalPDU(in *ber.Fields, deviations *ber.Deviations) (p PDU, err error) {
	if _, ok := in.Optional(tagGocbRef); !ok {
		return PDU{}, errNoReference
	}
	p.GocbRef = in.Text(tagGocbRef, "gocbRef", maxText)
	for _, n := range []struct {
		tag  byte
		what string
		to   *uint32
	}{
		{tagTimeAllowedToLive, "timeAllowedtoLive", &p.TimeAllowedToLiveMs},
		{tagStNum, "stNum", &p.StNum},
		{tagSqNum, "sqNum", &p.SqNum},
	} {
		number, err := in.Number(n.tag, n.what, 32)
		if err != nil {
			return PDU{}, err
		}
		*n.to = uint32(number)
	}
	p.DatSet = in.Text(tagDatSet, "datSet", maxText)
	if _, ok := in.Optional(tagGoID); ok {
		p.GoID = in.Text(tagGoID, "goID", maxText)
	}
	if t := in.Fixed(tagT, "t", 8); t != nil {
		p.T = data.DecodeTimestamp([8]byte(t))
	}
	p.Simulation = in.Flag(tagSimulation, "simulation")
	p.ConfRev = uint32(in.Unsigned(tagConfRev, "confRev", 32))
	p.NdsCom = in.Flag(tagNdsCom, "ndsCom")
	entries := in.Unsigned(tagNumDatSetEntries, "numDatSetEntries", 32)
	all, ok := in.Want(tagAllData, "allData")
	if !ok {
		return p, nil
	}
	_, announced := in.Optional(tagNumDatSetEntries)
	p.AllData, ok = data.DecodeAll(all, "allData", deviations)
	if ok && announced && uint64(len(p.AllData)) != entries {
		deviations.Note(&ber.Error{
			Offset: all.Offset,
			What:   "allData",
			Err:    fmt.Errorf("%d entries, but numDatSetEntries is %d", len(p.AllData), entries),
		})
	}
	return p, nil
}
