// Package sv encodes and decodes Sampled Values (IEC 61850-9-2), and counts missing samples. It does no I/O. Package
// iec61850/ether has the sockets.
package sv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"bumpless/iec61850/ber"
)

// EtherType is the EtherType of Sampled Values frames.
const EtherType = 0x88ba

// Size limits and header layout of a Sampled Values frame.
const (
	maxPDU     = 1500
	maxText    = 129
	maxASDUs   = 64
	headerSize = 8
	simulated  = 0x8000
)

var errTooLong = errors.New("too long")

// Frame is the part of a Sampled Values frame that follows the EtherType.
type Frame struct {
	APPID     uint16
	Simulated bool
	ASDUs     []ASDU
	// Deviations lists how a received frame violates the standard. The frame is still usable.
	Deviations ber.Deviations
}

// ASDU is one set of samples (IEC 61850-9-2, table 14).
type ASDU struct {
	SvID     string
	DatSet   string // omitted from the frame if empty
	SmpCnt   uint16
	ConfRev  uint32
	RefrTm   []byte // 8 bytes UtcTime, or nil
	SmpSynch byte   // 0 none, 1 local, 2 global
	SmpRate  *uint16
	SeqData  []byte // the data set's values, of fixed size
	SmpMod   *uint16
	// GmIdentity is the PTP grandmaster's clock identity, 8 bytes (IEC
	// 61869-9), or nil.
	GmIdentity []byte
}

// Tags of savPdu and ASDU, context-specific.
const (
	tagPDU        = 0x60
	tagNoASDU     = 0x80
	tagSeqASDU    = 0xa2
	tagASDU       = 0x30
	tagSvID       = 0x80
	tagDatSet     = 0x81
	tagSmpCnt     = 0x82
	tagConfRev    = 0x83
	tagRefrTm     = 0x84
	tagSmpSynch   = 0x85
	tagSmpRate    = 0x86
	tagSeqData    = 0x87
	tagSmpMod     = 0x88
	tagGmIdentity = 0x89
)

// Marshal encodes the frame: APPID, length, reserved fields and savPdu.
func Marshal(f Frame) ([]byte, error) {
	if len(f.ASDUs) == 0 || len(f.ASDUs) > maxASDUs {
		return nil, fmt.Errorf("encode SV: %d ASDUs, want 1 to %d", len(f.ASDUs), maxASDUs)
	}
	var seq []byte
	for i, a := range f.ASDUs {
		if err := a.check(); err != nil {
			return nil, fmt.Errorf("encode SV: ASDU %d: %w", i, err)
		}
		seq = ber.Append(seq, tagASDU, a.append(nil))
	}
	body := ber.AppendUnsigned(nil, tagNoASDU, uint64(len(f.ASDUs)))
	body = ber.Append(nil, tagPDU, ber.Append(body, tagSeqASDU, seq))
	if headerSize+len(body) > maxPDU {
		return nil, fmt.Errorf("encode SV: %w: %d bytes, at most %d fit a frame",
			errTooLong, headerSize+len(body), maxPDU)
	}
	out := make([]byte, headerSize, headerSize+len(body))
	binary.BigEndian.PutUint16(out[0:], f.APPID)
	binary.BigEndian.PutUint16(out[2:], uint16(headerSize+len(body)))
	if f.Simulated {
		binary.BigEndian.PutUint16(out[4:], simulated)
	}
	return append(out, body...), nil
}

func (a ASDU) check() error {
	for _, f := range []struct{ what, text string }{{"svID", a.SvID}, {"datSet", a.DatSet}} {
		if err := ber.CheckText(f.text, maxText); err != nil {
			return fmt.Errorf("%s: %w", f.what, err)
		}
	}
	if a.RefrTm != nil && len(a.RefrTm) != 8 {
		return fmt.Errorf("refrTm: %d bytes, want 8", len(a.RefrTm))
	}
	if a.GmIdentity != nil && len(a.GmIdentity) != 8 {
		return fmt.Errorf("gmIdentity: %d bytes, want 8", len(a.GmIdentity))
	}
	return nil
}

func (a ASDU) append(b []byte) []byte {
	b = ber.Append(b, tagSvID, []byte(a.SvID))
	if a.DatSet != "" {
		b = ber.Append(b, tagDatSet, []byte(a.DatSet))
	}
	b = ber.Append(b, tagSmpCnt, binary.BigEndian.AppendUint16(nil, a.SmpCnt))
	b = ber.Append(b, tagConfRev, binary.BigEndian.AppendUint32(nil, a.ConfRev))
	if a.RefrTm != nil {
		b = ber.Append(b, tagRefrTm, a.RefrTm)
	}
	b = ber.Append(b, tagSmpSynch, []byte{a.SmpSynch})
	if a.SmpRate != nil {
		b = ber.Append(b, tagSmpRate, binary.BigEndian.AppendUint16(nil, *a.SmpRate))
	}
	b = ber.Append(b, tagSeqData, a.SeqData)
	if a.SmpMod != nil {
		b = ber.Append(b, tagSmpMod, binary.BigEndian.AppendUint16(nil, *a.SmpMod))
	}
	if a.GmIdentity != nil {
		b = ber.Append(b, tagGmIdentity, a.GmIdentity)
	}
	return b
}

// Unmarshal decodes the bytes that follow the EtherType. It uses savPdu's own length, not the header's length field.
// Violations of the standard are recorded in Deviations. It returns an error only if the frame has no ASDU with a
// smpCnt.
func Unmarshal(b []byte) (Frame, error) {
	if len(b) < headerSize {
		return Frame{}, fmt.Errorf("decode SV: %d bytes, the header has %d: %w", len(b), headerSize, ber.ErrTruncated)
	}
	f := Frame{APPID: binary.BigEndian.Uint16(b), Simulated: binary.BigEndian.Uint16(b[4:])&simulated != 0}
	outer, err := ber.NewReader(b[headerSize:min(len(b), maxPDU)], headerSize).Expect(tagPDU, "savPdu")
	if err != nil {
		return Frame{}, fmt.Errorf("decode SV: %w", err)
	}
	f.Deviations.CheckLength(int(binary.BigEndian.Uint16(b[2:])), outer, len(b))
	if err := f.unmarshalPDU(outer); err != nil {
		return Frame{}, fmt.Errorf("decode SV: %w", err)
	}
	return f, nil
}

// unmarshalPDU decodes savPdu. It ignores the security field, which the standard reserves.
func (f *Frame) unmarshalPDU(pdu ber.Element) error {
	fields := pdu.Fields(&f.Deviations)
	announced := fields.Unsigned(tagNoASDU, "noASDU", 16)
	seq, ok := fields.Optional(tagSeqASDU)
	if !ok {
		return &ber.Error{Offset: pdu.Offset, What: "seqASDU", Err: errors.New("missing")}
	}
	var skipped *ber.Error
	n := 0
	for in := seq.Sub(); in.More() && n < maxASDUs; n++ {
		e, err := in.Expect(tagASDU, "ASDU")
		if err == nil {
			fields := e.Fields(&f.Deviations)
			var a ASDU
			if a, err = unmarshalASDU(&fields); err == nil {
				f.ASDUs = append(f.ASDUs, a)
				continue
			}
		}
		skipped = &ber.Error{Offset: seq.Offset, What: fmt.Sprintf("ASDU %d", n), Err: err}
		f.Deviations.Note(skipped)
		if e.Tag == 0 { // the start of the next ASDU is unknown
			break
		}
	}
	switch {
	case len(f.ASDUs) == 0 && skipped != nil:
		return skipped
	case len(f.ASDUs) == 0:
		return &ber.Error{Offset: seq.Offset, What: "seqASDU", Err: errors.New("no ASDU")}
	}
	if uint64(n) != announced {
		f.Deviations.Note(&ber.Error{
			Offset: seq.Offset,
			What:   "seqASDU",
			Err:    fmt.Errorf("%d ASDUs, but noASDU is %d", n, announced),
		})
	}
	return nil
}

func unmarshalASDU(in *ber.Fields) (a ASDU, err error) {
	smpCnt, err := in.Number(tagSmpCnt, "smpCnt", 16)
	if err != nil {
		return ASDU{}, err
	}
	a.SmpCnt = uint16(smpCnt)
	a.SvID = in.Text(tagSvID, "svID", maxText)
	if _, ok := in.Optional(tagDatSet); ok {
		a.DatSet = in.Text(tagDatSet, "datSet", maxText)
	}
	a.ConfRev = uint32(in.Unsigned(tagConfRev, "confRev", 32))
	a.RefrTm = bytes.Clone(in.Fixed(tagRefrTm, "refrTm", 8))
	a.SmpSynch = byte(in.Unsigned(tagSmpSynch, "smpSynch", 8))
	a.SmpRate = in.Uint16(tagSmpRate, "smpRate")
	if e, ok := in.Want(tagSeqData, "seqData"); ok {
		a.SeqData = append([]byte(nil), e.Value...)
	}
	a.SmpMod = in.Uint16(tagSmpMod, "smpMod")
	a.GmIdentity = bytes.Clone(in.Fixed(tagGmIdentity, "gmIdentity", 8))
	return a, nil
}
