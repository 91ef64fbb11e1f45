package scl

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"bumpless/iec61850/ether"
)

// parser reads an SCL file in a single pass, and keeps only what belongs to one IED.
type parser struct {
	ied  string
	xml  *xml.Decoder
	path []string // names of the open elements

	inIED, found bool
	names        []string // of all IEDs
	accessPoint  string
	ldInst       string
	ldName       string
	inLN0        bool
	blocks       []block

	connected string // name of the current ConnectedAP's access point
	inAP      bool
	apOwner   string                  // name of the current ConnectedAP's IED
	macs      map[string][]ether.Addr // addresses of the access points, by IED
	at        *addressed              // the current GSE or SMV element
	parameter string                  // type attribute of the current P element
	addresses []addressed
	text      strings.Builder
}

// block is a control block before its address is known.
type block struct {
	Stream
	accessPoint, ldInst, name string
}

// addressed holds a GSE or SMV element of the Communication section.
type addressed struct {
	kind                      Kind
	accessPoint, ldInst, name string
	address                   Address
	hasMAC                    bool
	minTime, maxTime          time.Duration
}

// bounded is a reader that fails at its size limit. io.LimitReader would silently truncate the file.
type bounded struct {
	r    io.Reader
	left int64
}

var errTooLong = fmt.Errorf("the file has more than %d MiB", MaxBytes>>20)

func (b *bounded) Read(p []byte) (int, error) {
	if b.left <= 0 {
		return 0, errTooLong
	}
	n, err := b.r.Read(p[:min(int64(len(p)), b.left)])
	b.left -= int64(n)
	return n, err
}

func newParser(r io.Reader, ied string) *parser {
	p := &parser{ied: ied, xml: xml.NewDecoder(r), macs: map[string][]ether.Addr{}}
	p.xml.CharsetReader = charsetReader
	return p
}

func (p *parser) errorAt(err error) error {
	var known *Error
	if errors.As(err, &known) {
		return err
	}
	line, _ := p.xml.InputPos()
	var syntax *xml.SyntaxError
	if errors.As(err, &syntax) {
		err = fmt.Errorf("%.*s", maxName, syntax.Msg) // the message may quote names of any length
	}
	return &Error{Line: line, Element: strings.Join(p.path, "/"), Err: err}
}

func (p *parser) run() error {
	for {
		t, err := p.xml.Token()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return p.errorAt(err)
		}
		switch t := t.(type) {
		case xml.StartElement:
			err = p.start(t)
		case xml.CharData:
			if (p.at != nil || p.inOwnAddress()) && p.text.Len()+len(t) <= maxName {
				p.text.Write(t)
			}
		case xml.EndElement:
			if err = p.end(t.Name.Local); err == nil {
				p.path = p.path[:len(p.path)-1]
			}
		}
		if err != nil {
			return p.errorAt(err)
		}
	}
}

func (p *parser) start(e xml.StartElement) error {
	if len(p.path) == 0 && e.Name.Local != "SCL" {
		return fmt.Errorf("the file begins with <%.40s>, want <SCL>", e.Name.Local)
	}
	if len(p.path) == maxDepth {
		return fmt.Errorf("nested more than %d levels deep", maxDepth)
	}
	if len(e.Name.Local) > maxName {
		return fmt.Errorf("the name of an element has %d bytes, at most %d are allowed", len(e.Name.Local), maxName)
	}
	p.path = append(p.path, e.Name.Local)
	p.text.Reset()
	a := attributes(e.Attr)
	switch e.Name.Local {
	case "ConnectedAP":
		p.inAP, p.connected, p.apOwner = a["iedName"] == p.ied, a["apName"], a["iedName"]
	case "GSE", "SMV":
		if p.inAP {
			p.at = &addressed{
				kind:        map[string]Kind{"GSE": GOOSE, "SMV": SV}[e.Name.Local],
				accessPoint: p.connected,
				ldInst:      a["ldInst"],
				name:        a["cbName"],
			}
		}
	case "P":
		p.parameter = a["type"]
	case "IED":
		p.startIED(a["name"])
	case "AccessPoint":
		p.accessPoint = a["name"]
	case "LDevice":
		p.ldInst, p.ldName = a["inst"], cmp.Or(a["ldName"], p.ied+a["inst"])
	case "LN0":
		p.inLN0 = true
	case "GSEControl", "SampledValueControl":
		if p.inIED && p.inLN0 {
			return p.controlBlock(e.Name.Local, a)
		}
	}
	return nil
}

func (p *parser) startIED(name string) {
	p.inIED = name == p.ied
	p.found = p.found || p.inIED
	if len(p.names) < maxIEDs {
		p.names = append(p.names, name)
	}
}

// inOwnAddress reports whether the open element is a parameter of an access point's own address.
func (p *parser) inOwnAddress() bool {
	return len(p.path) >= 3 && slices.Equal(p.path[len(p.path)-3:], []string{"ConnectedAP", "Address", "P"})
}

func (p *parser) end(name string) error {
	switch name {
	case "ConnectedAP":
		p.inAP = false
	case "GSE", "SMV":
		if p.at != nil {
			if len(p.addresses) == maxBlocks {
				return fmt.Errorf("more than %d addresses of one IED", maxBlocks)
			}
			p.addresses = append(p.addresses, *p.at)
			p.at = nil
		}
	case "P", "MinTime", "MaxTime":
		if p.parameter == "MAC-Address" && p.inOwnAddress() && len(p.macs) < maxIEDs {
			// The address serves only to recognise the IED, so an invalid one is not an error.
			if mac, err := ether.ParseAddr(strings.TrimSpace(p.text.String())); err == nil {
				p.macs[p.apOwner] = append(p.macs[p.apOwner], mac)
			}
		}
		if p.at != nil {
			return p.at.set(cmp.Or(map[string]string{"P": p.parameter}[name], name), strings.TrimSpace(p.text.String()))
		}
	case "IED":
		p.inIED = false
	case "LN0":
		p.inLN0 = false
	}
	return nil
}

// set parses and stores one address parameter, such as MAC-Address or APPID.
func (a *addressed) set(what, value string) (err error) {
	if value == "" {
		return nil // engineering tools write empty values for unset parameters
	}
	number := func(base, bits int) uint64 {
		n, failed := strconv.ParseUint(value, base, bits)
		if failed != nil {
			err = fmt.Errorf("%s is %.40q: want a number in base %d of at most %d bits", what, value, base, bits)
		}
		return n
	}
	switch what {
	case "MAC-Address":
		a.address.MAC, err = ether.ParseAddr(value)
		a.hasMAC = err == nil
	case "APPID":
		a.address.APPID = uint16(number(16, 16))
	case "VLAN-ID": // 3 hexadecimal digits
		a.address.VLAN.Present, a.address.VLAN.ID = true, uint16(number(16, 12))
	case "VLAN-PRIORITY":
		a.address.VLAN.Priority = uint8(number(10, 3))
	case "MinTime":
		a.minTime = time.Duration(number(10, 32)) * time.Millisecond
	case "MaxTime":
		a.maxTime = time.Duration(number(10, 32)) * time.Millisecond
	}
	return err
}

func (p *parser) controlBlock(element string, a map[string]string) error {
	if a["type"] == "GSSE" {
		return nil // another protocol, which GOOSE has replaced
	}
	if a["name"] == "" {
		return errors.New("the control block has no name")
	}
	if len(p.blocks) == maxBlocks {
		return fmt.Errorf("more than %d control blocks of one IED", maxBlocks)
	}
	line, _ := p.xml.InputPos()
	b := block{accessPoint: p.accessPoint, ldInst: p.ldInst, name: a["name"], Stream: Stream{Kind: GOOSE, Line: line}}
	class := "$GO$"
	if element == "SampledValueControl" {
		b.Kind, class = SV, "$MS$"
		if a["multicast"] == "false" {
			class = "$US$"
		}
	}
	b.Ref = p.ldName + "/LLN0" + class + b.name
	b.ID = cmp.Or(a["smvID"], a["appID"], b.Ref)
	if a["datSet"] != "" {
		b.DatSet = p.ldName + "/LLN0$" + a["datSet"]
	}
	for _, n := range []struct {
		what string
		to   *uint32
	}{{"confRev", &b.ConfRev}, {"smpRate", &b.SmpRate}, {"nofASDU", &b.ASDUs}} {
		if a[n.what] == "" {
			continue
		}
		v, err := strconv.ParseUint(a[n.what], 10, 32)
		if err != nil {
			return fmt.Errorf("%s is %.40q: want a whole number of at most 32 bits", n.what, a[n.what])
		}
		*n.to = uint32(v)
	}
	if b.Kind == SV {
		b.SmpMod = SmpMod(cmp.Or(a["smpMod"], string(PerPeriod)))
	}
	p.blocks = append(p.blocks, b)
	return nil
}

// streams matches the control blocks with their addresses. This happens last, because the Communication section may
// come before or after the IEDs.
func (p *parser) streams() ([]Stream, error) {
	if !p.found {
		some := strings.Join(p.names[:min(len(p.names), 8)], ", ")
		return nil, fmt.Errorf("SCL file: no IED %.60q; it has %s", p.ied, cmp.Or(some, "none"))
	}
	list := make([]Stream, 0, len(p.blocks))
	for _, b := range p.blocks {
		if a := p.addressOf(b); a != nil {
			if a.hasMAC {
				b.Address = &a.address
			}
			b.MinTime, b.MaxTime = a.minTime, a.maxTime
		}
		list = append(list, b.Stream)
	}
	return list, nil
}

// addressOf returns a control block's address. It prefers the block's own access point, and falls back to another one
// that offers the same logical device (ServerAt).
func (p *parser) addressOf(b block) *addressed {
	same := func(a addressed) bool { return a.kind == b.Kind && a.ldInst == b.ldInst && a.name == b.name }
	i := slices.IndexFunc(p.addresses, func(a addressed) bool { return same(a) && a.accessPoint == b.accessPoint })
	if i < 0 {
		i = slices.IndexFunc(p.addresses, same)
	}
	if i < 0 {
		return nil
	}
	return &p.addresses[i]
}

// attributes returns the XML attributes by name. It omits values longer than maxName.
func attributes(list []xml.Attr) map[string]string {
	a := map[string]string{}
	for _, one := range list {
		if len(one.Value) <= maxName {
			a[one.Name.Local] = one.Value
		}
	}
	return a
}
