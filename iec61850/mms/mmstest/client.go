// Package mmstest is an IEC 61850 client for tests. It browses, reads and writes, receives reports, and operates
// controls. Names have the form "domain/item", such as "BAY1LD0/GGIO1$ST$Ind1$stVal".
package mmstest

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"bumpless/iec61850/ber"
	"bumpless/iec61850/data"
	"bumpless/iec61850/mms"
	"bumpless/iec61850/osi"
)

const (
	// responseTimeout is generous, because tests run on busy machines.
	responseTimeout = 30 * time.Second
	// maxQueued limits the PDUs that wait for the caller. The client then stops reading.
	maxQueued = 1024
	// maxPages limits the responses for one list of names.
	maxPages = 100_000
)

// ErrTimeout is returned if the expected PDU does not arrive in time. The Client remains usable.
var ErrTimeout = errors.New("timeout")

// Client is one association. It is not safe for concurrent use, except for Close.
type Client struct {
	conn     net.Conn
	link     osi.Association
	invokeID uint64

	received chan []byte // closed when the association ends
	err      error       // why it has ended
	done     chan struct{}

	reports  [][]data.Value
	notices  []notice
	dataSets map[string][]string // the members by report ID
}

// Associate opens an association on conn, which the Client then owns.
func Associate(conn net.Conn) (*Client, error) { return AssociateWithSize(conn, mms.MaxPDU) }

// AssociateWithSize is like Associate, but proposes a PDU size in bytes. A longer PDU ends the association.
func AssociateWithSize(conn net.Conn, maxPDU int) (_ *Client, err error) {
	defer func() {
		if err != nil {
			conn.Close()
		}
	}()
	if err := conn.SetDeadline(time.Now().Add(responseTimeout)); err != nil {
		return nil, err
	}
	services := []byte{3, 0xee, 0x08, 0, 0, 0, 0, 0, 0, 0, 0x01, 0x18}
	link, _, err := osi.Connect(conn, ber.Wrap(0xa8, ber.AppendUnsigned(nil, 0x80, uint64(maxPDU)),
		[]byte{0x81, 1, 5, 0x82, 1, 5, 0x83, 1, 10},
		ber.Wrap(0xa4, []byte{0x80, 1, 1, 0x81, 3, 5, 0xf1, 0}, ber.Wrap(0x82, services))))
	if err != nil {
		return nil, fmt.Errorf("MMS association: %w", err)
	}
	if err := conn.SetDeadline(time.Time{}); err != nil {
		return nil, err
	}
	c := &Client{
		conn: conn, link: link, dataSets: map[string][]string{},
		received: make(chan []byte, maxQueued), done: make(chan struct{}, 1),
	}
	go func() {
		c.err = c.receive(bufio.NewReader(conn), maxPDU)
		close(c.received)
	}()
	return c, nil
}

func (c *Client) receive(in io.Reader, maxPDU int) error {
	for {
		pdus, err := c.link.Read(in, maxPDU)
		if err != nil {
			return err
		}
		for _, pdu := range pdus {
			if len(pdu) > maxPDU {
				return osi.ErrTooLong
			}
			select {
			case c.received <- pdu:
			case <-c.done:
				return net.ErrClosed
			}
		}
	}
}

// Close closes the connection without a release, as most clients do.
func (c *Client) Close() error {
	select {
	case c.done <- struct{}{}:
	default:
	}
	return c.conn.Close()
}

// Release concludes and releases the association, and closes the connection.
func (c *Client) Release() error {
	defer c.Close()
	if e, err := c.Exchange([]byte{0x8b, 0}); err != nil {
		return err
	} else if e.Tag != 0x8c {
		return fmt.Errorf("conclude is answered with PDU 0x%02x", e.Tag)
	}
	if _, err := c.exchange(c.link.Release()); !errors.Is(err, osi.ErrReleased) {
		return errors.Join(errors.New("the release is not confirmed"), err)
	}
	return nil
}

// next receives one PDU. It queues an information report, and returns any other PDU with ok set.
func (c *Client) next(deadline time.Time) (e ber.Element, ok bool, err error) {
	var pdu []byte
	select {
	case pdu, ok = <-c.received:
	default: // Only now may the deadline count, or a timeout of 0 would miss PDUs at random.
		select {
		case pdu, ok = <-c.received:
		case <-time.After(time.Until(deadline)):
			return e, false, ErrTimeout
		}
	}
	if !ok {
		return e, false, fmt.Errorf("the association has ended: %w", c.err)
	}
	if e, err = ber.NewReader(pdu, 0).Next(); err != nil || e.Tag != 0xa3 {
		return e, err == nil, err
	}
	return e, false, c.queue(e)
}

// Exchange sends any PDU and returns the next PDU that is not an information report.
func (c *Client) Exchange(pdu []byte) (ber.Element, error) { return c.exchange(c.link.Data(pdu)) }

func (c *Client) exchange(message []byte) (ber.Element, error) {
	deadline := time.Now().Add(responseTimeout)
	if err := c.conn.SetWriteDeadline(deadline); err != nil {
		return ber.Element{}, err
	}
	if _, err := c.conn.Write(message); err != nil {
		return ber.Element{}, err
	}
	for {
		if e, ok, err := c.next(deadline); ok || err != nil {
			return e, err
		}
	}
}

// call requests a confirmed service and returns the service's response. A confirmed error is an mms.ServiceError.
func (c *Client) call(tag byte, parts ...[]byte) (ber.Element, error) {
	c.invokeID++
	e, err := c.Exchange(ber.Wrap(0xa0, ber.AppendUnsigned(nil, 0x02, c.invokeID), ber.Wrap(tag, parts...)))
	if err != nil {
		return e, err
	}
	if class, ok := e.Path(0xa2, 0xa0); ok && e.Tag == 0xa2 && len(class.Value) == 3 {
		return e, mms.ServiceError{Class: class.Value[0] & 0x1f, Code: class.Value[2]}
	}
	id, _ := e.Find(0x02) // Unsigned fails if it is missing
	n, err := id.Unsigned("invokeID", 32)
	response, ok := e.Find(tag | 0x20)
	if e.Tag != 0xa1 || err != nil || n != c.invokeID || !ok {
		return e, fmt.Errorf("request %d is answered with PDU 0x%02x: %x", c.invokeID, e.Tag, e.Value)
	}
	return response, nil
}

// children returns the elements inside the element with the tag inside e.
func children(e ber.Element, tag byte) ([]ber.Element, error) {
	list, ok := e.Find(tag)
	if !ok {
		return nil, fmt.Errorf("element 0x%02x is missing in %x", tag, e.Value)
	}
	return elements(list)
}

func elements(e ber.Element) (all []ber.Element, err error) {
	for in := e.Sub(); in.More(); all = append(all, e) {
		if e, err = in.Next(); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func encodeName(name string) []byte {
	domain, item, _ := strings.Cut(name, "/")
	return mms.Name{Scope: mms.Domain, Domain: domain, Item: item}.Encode()
}

func encodeVariable(name string) []byte { return ber.Wrap(0x30, ber.Wrap(0xa0, encodeName(name))) }

// decodeVariables returns the names in a list of variables.
func decodeVariables(list []ber.Element) (names []string, err error) {
	for _, e := range list {
		if name, ok := e.Path(0xa0, 0x80); ok {
			names = append(names, string(name.Value))
			continue
		}
		e, _ = e.Find(0xa0) // children fails if it is missing
		parts, err := children(e, 0xa1)
		if err != nil || len(parts) != 2 {
			return nil, fmt.Errorf("invalid name %x", e.Value)
		}
		names = append(names, string(parts[0].Value)+"/"+string(parts[1].Value))
	}
	return names, nil
}

// decodeResults decodes access results. A failure is an mms.AccessError.
func decodeResults(list []ber.Element) (values []data.Value, err error) {
	for _, e := range list {
		if e.Tag == 0x80 && len(e.Value) == 1 {
			return nil, mms.AccessError(e.Value[0])
		}
		v, err := data.Decode(e)
		if err != nil {
			return nil, err
		}
		values = append(values, v)
	}
	return values, nil
}

// Identify returns the server's vendor, model and revision.
func (c *Client) Identify() (identity [3]string, err error) {
	e, err := c.call(0x82)
	for i := range identity {
		text, _ := e.Find(0x80 + byte(i)) // a missing text stays empty
		identity[i] = string(text.Value)
	}
	return identity, err
}

// Domains returns the names of the logical devices.
func (c *Client) Domains() ([]string, error) { return c.names(mms.Domains, []byte{0x80, 0}) }

// Variables returns the items of all variables in a domain.
func (c *Client) Variables(domain string) ([]string, error) {
	return c.names(mms.Variables, ber.Wrap(0x81, []byte(domain)))
}

// DataSets returns the items of the data sets in a domain.
func (c *Client) DataSets(domain string) ([]string, error) {
	return c.names(mms.VariableLists, ber.Wrap(0x81, []byte(domain)))
}

func (c *Client) names(class mms.Class, scope []byte) (names []string, err error) {
	var after []byte
	for range maxPages {
		e, err := c.call(0xa1, []byte{0xa0, 3, 0x80, 1, byte(class)}, ber.Wrap(0xa1, scope), after)
		if err != nil {
			return nil, err
		}
		page, err := children(e, 0xa0)
		if err != nil {
			return nil, err
		}
		for _, name := range page {
			names, after = append(names, string(name.Value)), ber.Wrap(0x82, name.Value)
		}
		if more, _ := e.Find(0x81); string(more.Value) == "\x00" { // a missing moreFollows means true
			return names, nil
		}
	}
	return nil, errors.New("the list of names does not end")
}

// Members returns the names of a data set's members.
func (c *Client) Members(dataSet string) ([]string, error) {
	e, err := c.call(0xac, encodeName(dataSet))
	if err != nil {
		return nil, fmt.Errorf("members of %s: %w", dataSet, err)
	}
	list, err := children(e, 0xa1)
	if err != nil {
		return nil, err
	}
	return decodeVariables(list)
}

// Type returns the type of a variable.
func (c *Client) Type(name string) (data.Type, error) {
	e, err := c.call(0xa6, ber.Wrap(0xa0, encodeName(name)))
	if err != nil {
		return data.Type{}, fmt.Errorf("type of %s: %w", name, err)
	}
	e, _ = e.Find(0xa2) // Next fails if it is missing
	if e, err = e.Sub().Next(); err != nil {
		return data.Type{}, err
	}
	return data.DecodeType(e)
}

// Read returns the value of a variable.
func (c *Client) Read(name string) (data.Value, error) {
	values, err := c.read(ber.Wrap(0xa0, encodeVariable(name)))
	if err == nil && len(values) != 1 {
		err = fmt.Errorf("received %d values", len(values))
	}
	if err != nil {
		return data.Value{}, fmt.Errorf("read %s: %w", name, err)
	}
	return values[0], nil
}

// ReadDataSet returns the values of a data set's members.
func (c *Client) ReadDataSet(name string) ([]data.Value, error) {
	return c.read(ber.Wrap(0xa1, encodeName(name)))
}

func (c *Client) read(access []byte) ([]data.Value, error) {
	e, err := c.call(0xa4, ber.Wrap(0xa1, access))
	if err != nil {
		return nil, err
	}
	list, err := children(e, 0xa1)
	if err != nil {
		return nil, err
	}
	return decodeResults(list)
}

// Write sets a variable. If the server refuses, the error wraps an mms.AccessError.
func (c *Client) Write(name string, v data.Value) error {
	value, err := v.Append(nil)
	if err != nil {
		return err
	}
	e, err := c.call(0xa5, ber.Wrap(0xa0, encodeVariable(name)), ber.Wrap(0xa0, value))
	switch {
	case err != nil:
	case string(e.Value) == "\x81\x00":
		return nil
	case len(e.Value) == 3 && e.Value[0] == 0x80:
		err = mms.AccessError(e.Value[2])
	default:
		err = fmt.Errorf("invalid result %x", e.Value)
	}
	return fmt.Errorf("write %s: %w", name, err)
}
