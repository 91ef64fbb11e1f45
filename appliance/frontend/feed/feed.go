// Package feed is the protocol by which a front end reads the entries that its host has stored for a receiver outside
// the site. The daemon's end is package daemon/evidence/outbox.
//
// The front end reads batches in order, and confirms the end of a batch when the receiver has it. After a rewind or a
// restart, reading continues at the last confirmed position. So a receiver gets each entry at least once, or a report
// that the entry is lost.
//
// A request has a fixed size, so the daemon parses nothing that a front end sends. A response is one JSON value.
package feed

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence/trail"
)

// State is what has happened to an alarm.
type State string

// The states of an alarm. An alarm is raised again if its priority rises, or if its latched event occurs again.
const (
	Raised       State = "raised"
	Cleared      State = "cleared"
	Acknowledged State = "acknowledged"
	Shelved      State = "shelved"
	Unshelved    State = "unshelved"
)

// Change is a change of one of the site's alarms, as one host has seen it.
type Change struct {
	// Number counts the host's changes from 1.
	Number uint64    `json:"number"`
	AtMs   int64     `json:"at_ms"`
	State  State     `json:"state"`
	Alarm  api.Alarm `json:"alarm"`
}

// Stream names a sequence of entries.
type Stream string

// The streams. Each has its own storage, so a flood in one stream displaces nothing in another.
const (
	Alarms Stream = "alarms"
	Audit  Stream = "audit"
	Log    Stream = "log"
)

// Gap reports that the entries First to Last of a stream were deleted before they were delivered. Both numbers are 0
// for the system log, whose lines have no numbers.
type Gap struct {
	Stream Stream `json:"stream"`
	First  uint64 `json:"first"`
	Last   uint64 `json:"last"`
}

// Position is a point in all streams.
type Position struct {
	// Alarm and Audit are the numbers of the last entries before the point.
	Alarm uint64 `json:"alarm"`
	Audit uint64 `json:"audit"`
	// LogFile identifies a file of the system log, and LogOffset counts its bytes before the point.
	LogFile   uint64 `json:"log_file"`
	LogOffset uint64 `json:"log_offset"`
}

// Batch holds the next entries. The gaps precede them.
type Batch struct {
	Gaps   []Gap        `json:"gaps,omitempty"`
	Alarms []Change     `json:"alarms,omitempty"`
	Audit  []trail.Line `json:"audit,omitempty"`
	Log    []string     `json:"log,omitempty"`
	End    Position     `json:"end"`
}

// Operation is the kind of a request.
type Operation uint8

// The operations. Each is the method of Client with the same name.
const (
	Read Operation = iota + 1
	Rewind
	Confirm
)

// Request is a message from the front end. Only Confirm uses Position.
type Request struct {
	Operation Operation
	Position  Position
}

// ReadRequest reads the next request from a front end.
func ReadRequest(r io.Reader) (request Request, err error) {
	if err = binary.Read(r, binary.BigEndian, &request); err != nil {
		return request, err
	}
	if request.Operation < Read || request.Operation > Confirm {
		return request, fmt.Errorf("unknown operation %d", request.Operation)
	}
	return request, nil
}

// Client is the front end's side of the protocol. It is not safe for concurrent use.
type Client struct {
	conn      io.Writer
	responses *json.Decoder
}

// NewClient returns a client that uses the connection to the daemon.
func NewClient(conn io.ReadWriter) *Client { return &Client{conn, json.NewDecoder(conn)} }

func (c *Client) call(r Request) (b Batch, err error) {
	if err = binary.Write(c.conn, binary.BigEndian, r); err == nil {
		err = c.responses.Decode(&b)
	}
	if err != nil {
		return b, fmt.Errorf("ask the daemon for entries: %w", err)
	}
	return b, nil
}

// Read returns the next batch. It returns an empty batch if no entry arrives within a second.
func (c *Client) Read() (Batch, error) { return c.call(Request{Operation: Read}) }

// Rewind makes Read continue at the last confirmed position, and returns that position.
func (c *Client) Rewind() (Position, error) {
	b, err := c.call(Request{Operation: Rewind})
	return b.End, err
}

// Confirm reports that the entries before p need not be sent again.
func (c *Client) Confirm(p Position) error {
	_, err := c.call(Request{Confirm, p})
	return err
}
