package model

import "bumpless/iec61850/data"

// Trigger is a set of trigger options (TrgOps), or of reasons for a report. Bit n is bit n of the MMS bit string.
type Trigger uint16

// Trigger options.
const (
	DataChange Trigger = 2 << iota
	QualityChange
	DataUpdate
	Integrity
	Interrogation
)

// Value returns t as a bit string.
func (t Trigger) Value() data.Value { return toBits(uint16(t), 6) }

// TriggerOf is the inverse of Trigger.Value.
func TriggerOf(v data.Value) Trigger { return Trigger(fromBits(v, 6)) &^ 1 }

// Options is a set of optional fields of a report (OptFlds). Bit n is bit n of the MMS bit string.
type Options uint16

// Optional fields.
const (
	OptSequenceNumber Options = 2 << iota
	OptTimestamp
	OptReason
	OptDataSet
	OptDataReference
	OptBufferOverflow
	OptEntryID
	OptConfRev
	OptSegmentation
)

// Value returns o as a bit string.
func (o Options) Value() data.Value { return toBits(uint16(o), 10) }

// OptionsOf is the inverse of Options.Value.
func OptionsOf(v data.Value) Options { return Options(fromBits(v, 10)) &^ 1 }

// Quality is the quality of a value (IEC 61850-7-3, 6.2). Bit n is bit n of the MMS bit string.
type Quality uint16

// Good, Invalid and Questionable are the validities. The other constants are flags.
const (
	Good         Quality = 0
	Invalid      Quality = 1 << 1
	Questionable Quality = 1<<0 | 1<<1
	Failure      Quality = 1 << 6
	OldData      Quality = 1 << 7
	Test         Quality = 1 << 11
)

// Value returns q as a bit string.
func (q Quality) Value() data.Value { return toBits(uint16(q), 13) }

// QualityOf is the inverse of Quality.Value.
func QualityOf(v data.Value) Quality { return Quality(fromBits(v, 13)) }

func toBits(flags uint16, length int) data.Value {
	set := make([]int, 0, 16)
	for i := range length {
		if flags>>i&1 != 0 {
			set = append(set, i)
		}
	}
	return data.NewBits(length, set...)
}

func fromBits(v data.Value, length int) (flags uint16) {
	for i := range length {
		if v.Bit(i) {
			flags |= 1 << i
		}
	}
	return flags
}
