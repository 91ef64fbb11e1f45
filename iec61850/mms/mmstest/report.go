package mmstest

import (
	"cmp"
	"fmt"
	"time"

	"bumpless/iec61850/ber"
	"bumpless/iec61850/data"
	"bumpless/iec61850/model"
)

// Report is a report, or one segment of it. Fields that Options does not include are zero.
type Report struct {
	ID       string
	Options  model.Options
	Sequence uint64
	Time     data.TimeOfDay
	DataSet  string
	Overflow bool
	EntryID  []byte
	ConfRev  uint64
	Segment  uint64
	More     bool // another segment follows
	Entries  []Entry
}

// Entry is the value of one member of a data set.
type Entry struct {
	Name   string
	Value  data.Value
	Reason model.Trigger
}

// queue stores an information report for Report or for a command.
func (c *Client) queue(pdu ber.Element) error {
	e, _ := pdu.Find(0xa0) // the length check fails if it is missing
	parts, err := elements(e)
	if err != nil || len(parts) != 2 {
		return fmt.Errorf("invalid information report %x", pdu.Value)
	}
	list, err := elements(parts[1])
	if err != nil {
		return err
	}
	values, err := decodeResults(list)
	if err != nil {
		return err
	}
	if parts[0].Tag == 0xa1 {
		c.reports = append(c.reports, values)
		return nil
	}
	if list, err = elements(parts[0]); err != nil {
		return err
	}
	names, err := decodeVariables(list)
	if err != nil || len(names) == 0 || len(names) != len(values) {
		return fmt.Errorf("invalid information report %x", pdu.Value)
	}
	c.notices = append(c.notices, notice{names, values})
	return nil
}

// Enable enables a report control block with its present settings.
func (c *Client) Enable(block string) error {
	id, err := c.Read(block + "$RptID")
	if err != nil {
		return err
	}
	set, err := c.Read(block + "$DatSet")
	if err != nil {
		return err
	}
	if c.dataSets[cmp.Or(id.Text, block)], err = c.Members(set.Text); err != nil {
		return err
	}
	return c.Write(block+"$RptEna", data.NewBool(true))
}

// Subscribe enables a report control block and starts a general interrogation. A buffered block first sends its old
// entries.
func (c *Client) Subscribe(block string) error {
	if err := c.Enable(block); err != nil {
		return err
	}
	return c.Write(block+"$GI", data.NewBool(true))
}

// await receives information reports until done returns true.
func (c *Client) await(timeout time.Duration, done func() bool) error {
	for deadline := time.Now().Add(timeout); !done(); {
		if e, ok, err := c.next(deadline); err != nil {
			return err
		} else if ok {
			return fmt.Errorf("received PDU 0x%02x without a request", e.Tag)
		}
	}
	return nil
}

// Report returns the next report of any enabled block.
func (c *Client) Report(timeout time.Duration) (Report, error) {
	if err := c.await(timeout, func() bool { return len(c.reports) > 0 }); err != nil {
		return Report{}, err
	}
	values := c.reports[0]
	c.reports = c.reports[1:]
	return c.decodeReport(values)
}

func (c *Client) decodeReport(values []data.Value) (r Report, err error) {
	// take returns the next value if the report has the option. Kind 0 accepts any value.
	take := func(option model.Options, kind data.Kind) (v data.Value) {
		if r.Options&option != option {
			return v
		}
		if len(values) == 0 || kind != 0 && values[0].Kind != kind {
			err = fmt.Errorf("report %q lacks a value of kind 0x%02x", r.ID, byte(kind))
			return v
		}
		v, values = values[0], values[1:]
		return v
	}
	r.ID = take(0, data.VisibleString).Text
	r.Options = model.OptionsOf(take(0, data.BitString))
	r.Sequence = take(model.OptSequenceNumber, data.Unsigned).Uint
	r.Time = take(model.OptTimestamp, data.BinaryTime).OfDay
	r.DataSet = take(model.OptDataSet, data.VisibleString).Text
	r.Overflow = take(model.OptBufferOverflow, data.Boolean).Bool
	r.EntryID = take(model.OptEntryID, data.OctetString).Bytes
	r.ConfRev = take(model.OptConfRev, data.Unsigned).Uint
	r.Segment = take(model.OptSegmentation, data.Unsigned).Uint
	r.More = take(model.OptSegmentation, data.Boolean).Bool
	included, members := take(0, data.BitString), c.dataSets[r.ID]
	if members == nil && r.Options&model.OptDataReference != 0 { // the block was enabled with Write
		members = make([]string, included.Bits())
	}
	if included.Bits() != len(members) {
		return r, fmt.Errorf("report %q has %d inclusion bits for %d members", r.ID, included.Bits(), len(members))
	}
	for i, name := range members {
		if included.Bit(i) {
			r.Entries = append(r.Entries, Entry{Name: cmp.Or(take(model.OptDataReference, data.VisibleString).Text, name)})
		}
	}
	for i := range r.Entries {
		r.Entries[i].Value = take(0, 0)
	}
	for i := range r.Entries {
		r.Entries[i].Reason = model.TriggerOf(take(model.OptReason, data.BitString))
	}
	if err == nil && len(values) > 0 {
		err = fmt.Errorf("report %q has %d values too many", r.ID, len(values))
	}
	return r, err
}
