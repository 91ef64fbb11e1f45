package server

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"bumpless/iec61850/data"
	"bumpless/iec61850/mms"
	"bumpless/iec61850/model"
)

// maxReservation limits the time for which a buffered block stays reserved for a client that has gone.
const maxReservation = 10 * time.Minute

// block is a report control block (IEC 61850-7-2, 17.2). This file has its attributes and its reservation. buffer.go
// has the entries that it collects, and report.go their encoding.
//
// The first client that writes an attribute becomes the owner, and other clients can then only read. The block is free
// again when the owner disconnects, ends its reservation, or disables a block that it has not reserved explicitly.
type block struct {
	server       *Server
	configured   model.Report
	model.Report             // as clients have changed it
	members      []model.Ref // of the data set

	owner         *conn
	reserved      bool // the owner has written Resv or ResvTms
	enabled       bool
	interrogation bool // GI was written in the current request
	// reservation is ResvTms. After its owner has gone, the block waits until keptUntil for a client from keptFor.
	reservation time.Duration
	keptFor     string
	keptUntil   time.Time

	buffer
}

func newBlock(s *Server, r model.Report) *block {
	b := &block{server: s, configured: r, Report: r}
	b.members, _ = s.model.DataSet(r.DataSet) // the model has checked that it exists
	b.purge()
	return b
}

func (b *block) kept() bool { return b.owner == nil && time.Now().Before(b.keptUntil) }

func (b *block) dataSetName() string {
	if b.members == nil {
		return ""
	}
	return b.DataSet.String()
}

// reportID returns the ID that reports carry. It defaults to the name of the block.
func (b *block) reportID() string { return cmp.Or(b.ID, b.Ref.String()) }

func entryID(id uint64) data.Value { return data.NewOctets(binary.BigEndian.AppendUint64(nil, id)) }

// variable returns the block's attributes in the sequence of IEC 61850-8-1, 17.1.
func (b *block) variable() (v variable) {
	add := func(name string, size int, value data.Value) {
		v.add(name, variable{data.Type{Kind: value.Kind, Size: size}, value})
	}
	add("RptID", -129, data.NewText(b.ID))
	add("RptEna", 0, data.NewBool(b.enabled))
	if !b.Buffered {
		add("Resv", 0, data.NewBool(b.owner != nil))
	}
	add("DatSet", -129, data.NewText(b.dataSetName()))
	add("ConfRev", 32, data.NewUint(uint64(b.ConfRev)))
	add("OptFlds", -10, b.Options.Value())
	add("BufTm", 32, data.NewUint(uint64(b.BufferTime.Milliseconds())))
	add("SqNum", b.sequenceBits(), b.sequenceNumber())
	add("TrgOps", -6, b.Triggers.Value())
	add("IntgPd", 32, data.NewUint(uint64(b.IntegrityPeriod.Milliseconds())))
	add("GI", 0, data.NewBool(false))
	if b.Buffered {
		position := b.newest
		if b.enabled || b.resynchronised {
			position = b.sent
		}
		reservation := b.reservation
		if b.owner == nil && !b.kept() {
			reservation = 0
		}
		add("PurgeBuf", 0, data.NewBool(false))
		add("EntryID", 8, entryID(position.id))
		add("TimeofEntry", 6, data.NewEntryTime(position.time))
		add("ResvTms", 16, data.NewInt(int64(reservation/time.Second)))
	}
	return v
}

// write sets an attribute for a client. v has the attribute's type.
func (b *block) write(c *conn, attribute string, v data.Value) mms.AccessError {
	switch {
	case attribute == "ConfRev" || attribute == "SqNum" || attribute == "TimeofEntry":
		return mms.AccessDenied
	case b.owner != nil && b.owner != c, b.kept() && b.keptFor != c.source:
		return mms.TemporarilyUnavailable
	}
	previous := b.owner
	if previous == nil {
		if b.reserved = b.kept(); !b.reserved {
			b.reservation = 0
		}
	}
	b.owner = c
	result := b.set(attribute, v)
	if result != mms.Success {
		b.owner = previous
	}
	return result
}

func (b *block) set(attribute string, v data.Value) mms.AccessError {
	switch attribute {
	case "RptEna":
		if v.Bool {
			return b.enable()
		}
		if b.disable(); !b.reserved {
			b.free()
		}
	case "GI":
		b.interrogation = v.Bool
	case "Resv":
		return b.reserve(v.Bool)
	case "ResvTms":
		if v.Int < 0 {
			return mms.ValueInvalid
		}
		b.reservation = min(time.Duration(v.Int)*time.Second, maxReservation)
		return b.reserve(v.Int > 0)
	default:
		if b.enabled {
			return mms.TemporarilyUnavailable
		}
		return b.configure(attribute, v)
	}
	return mms.Success
}

// reserve starts or ends an explicit reservation. An enabled block stays with its owner.
func (b *block) reserve(on bool) mms.AccessError {
	if b.reserved = on; !on && !b.enabled {
		b.free()
	}
	return mms.Success
}

func (b *block) free() {
	b.owner, b.reserved, b.interrogation, b.resynchronised, b.keptUntil = nil, false, false, false, time.Time{}
}

// configure sets an attribute of a disabled block.
func (b *block) configure(attribute string, v data.Value) mms.AccessError {
	before := b.Report
	switch attribute {
	case "RptID":
		b.ID = v.Text
	case "DatSet":
		ref := parseReference(v.Text)
		members, ok := b.server.model.DataSet(ref)
		if !ok && v.Text != "" {
			return mms.ValueInvalid
		}
		if ref != b.DataSet {
			b.DataSet, b.members, b.ConfRev = ref, members, b.ConfRev+1
		}
	case "BufTm":
		b.BufferTime = time.Duration(v.Uint) * time.Millisecond
	case "TrgOps":
		b.Triggers = model.TriggerOf(v)
	case "IntgPd":
		b.IntegrityPeriod = time.Duration(v.Uint) * time.Millisecond
	case "OptFlds":
		b.Options = model.OptionsOf(v)
		return mms.Success // the entries do not depend on it
	case "EntryID":
		return b.resynchronise(binary.BigEndian.Uint64(v.Bytes))
	}
	if b.Report != before || attribute == "PurgeBuf" && v.Bool {
		b.purge()
	}
	return mms.Success
}

// parseReference parses the name of a data set. Some clients write it with a dot, as IEC 61850-7-2 does.
func parseReference(name string) model.Ref {
	domain, item, _ := strings.Cut(strings.ReplaceAll(name, ".", "$"), "/")
	return model.Ref{Domain: domain, Item: item}
}

func (b *block) enable() mms.AccessError {
	if b.enabled {
		return mms.Success
	}
	if b.members == nil {
		return mms.TemporarilyUnavailable
	}
	tooLong := func(pdu []byte) bool { return len(pdu) > b.owner.maxPDU }
	if slices.ContainsFunc(b.encode(entry{items: b.all(model.Interrogation)}, b.owner.maxPDU), tooLong) {
		return mms.ValueInvalid
	}
	if !b.resynchronised {
		b.rewind()
	}
	b.enabled, b.resynchronised, b.sequence = true, false, 0
	if !b.Buffered {
		b.purge() // starts the integrity period
	}
	b.owner.notify()
	return mms.Success
}

func (b *block) disable() {
	if b.enabled = false; !b.Buffered {
		b.purge()
	}
}

// disconnect frees the block of an owner whose association has ended.
func (b *block) disconnect() {
	source := b.owner.source
	b.disable()
	b.free()
	b.keptFor, b.keptUntil = source, time.Now().Add(b.reservation)
}
