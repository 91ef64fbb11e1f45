package server

import (
	"sort"

	"bumpless/iec61850/data"
	"bumpless/iec61850/mms"
	"bumpless/iec61850/model"
)

// segment is the position of a PDU within a report that needs several.
type segment struct {
	number uint64
	more   bool
}

// encode returns the PDUs that report an entry. A PDU exceeds maxPDU only if a single member does not fit.
func (b *block) encode(e entry, maxPDU int) (pdus [][]byte) {
	if pdu := b.encodePDU(e.stamp, e.items, nil); len(pdu) <= maxPDU {
		return [][]byte{pdu}
	}
	for rest := e.items; len(rest) > 0; {
		position := &segment{number: uint64(len(pdus))}
		n := max(1, sort.Search(len(rest), func(i int) bool {
			return len(b.encodePDU(e.stamp, rest[:i+1], position)) > maxPDU
		}))
		position.more = n < len(rest)
		pdus, rest = append(pdus, b.encodePDU(e.stamp, rest[:n], position)), rest[n:]
	}
	return pdus
}

// encodePDU returns one information report (IEC 61850-8-1, 17.2). position is nil for a report of one PDU.
func (b *block) encodePDU(m stamp, items []item, position *segment) []byte {
	options := b.Options &^ model.OptSegmentation
	if !b.Buffered {
		options &^= model.OptBufferOverflow | model.OptEntryID
	}
	if position != nil {
		options |= model.OptSegmentation
	}
	out := mms.AppendValue(mms.AppendValue(nil, data.NewText(b.reportID())), options.Value())
	optional := func(option model.Options, v data.Value) {
		if options&option != 0 {
			out = mms.AppendValue(out, v)
		}
	}
	optional(model.OptSequenceNumber, b.sequenceNumber())
	optional(model.OptTimestamp, data.NewEntryTime(m.time))
	optional(model.OptDataSet, data.NewText(b.dataSetName()))
	optional(model.OptBufferOverflow, data.NewBool(b.overflow))
	optional(model.OptEntryID, entryID(m.id))
	optional(model.OptConfRev, data.NewUint(uint64(b.ConfRev)))
	if position != nil {
		optional(model.OptSegmentation, data.NewUint(position.number))
		optional(model.OptSegmentation, data.NewBool(position.more))
	}
	included := make([]int, len(items))
	for i, it := range items {
		included[i] = it.member
	}
	out = mms.AppendValue(out, data.NewBits(len(b.members), included...))
	for _, member := range included {
		optional(model.OptDataReference, data.NewText(b.members[member].String()))
	}
	for _, it := range items {
		out = append(out, it.value...)
	}
	for _, it := range items {
		optional(model.OptReason, it.reason.Value())
	}
	return mms.ReportList(mms.Name{Item: "RPT"}, out)
}
