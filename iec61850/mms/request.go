// Package mms implements a server's side of the MMS PDUs (ISO 9506-2) that IEC 61850-8-1 needs: it decodes requests and
// encodes responses, errors and reports. It does no I/O and keeps no state.
//
// Decode turns each input into either a request or the reject PDU that answers it.
package mms

import (
	"errors"
	"fmt"

	"bumpless/iec61850/ber"
)

// Tags of MMSpdu (ISO 9506-2, 7).
const (
	tagRequest          = 0xa0
	tagResponse         = 0xa1
	tagError            = 0xa2
	tagUnconfirmed      = 0xa3
	tagReject           = 0xa4
	tagCancel           = 0x85
	tagCancelError      = 0xa7
	tagInitiate         = 0xa8
	tagInitiateResponse = 0xa9
	tagInitiateError    = 0xaa
	tagConclude         = 0x8b
	tagConcluded        = 0x8c
)

// Tags of the confirmed services. A response has the tag of its request, in the constructed form.
const (
	tagStatus         = 0x80
	tagNameList       = 0xa1
	tagIdentify       = 0x82
	tagRead           = 0xa4
	tagWrite          = 0xa5
	tagAttributes     = 0xa6
	tagListAttributes = 0xac
)

// Universal tags, and the bit of the constructed form.
const (
	tagInteger    = 0x02
	tagIdentifier = 0x1a
	tagSequence   = 0x30
	constructed   = 0x20
)

// Tags of VariableAccessSpecification and of its parts (ISO 9506-2, 14.5).
const (
	tagVariables       = 0xa0
	tagListName        = 0xa1
	tagVariableName    = 0xa0
	tagAlternateAccess = 0xa5
)

// Limits of a request.
const (
	MaxVariables = 1024 // variables and selected components in one request
	MaxNesting   = 10   // levels of an alternate access
)

// Scope is the scope of a name.
type Scope byte

// Scopes.
const (
	VMD Scope = iota
	Domain
	Association
)

// Name is the name of a variable or of a list of variables. Domain is empty in the other scopes.
type Name struct {
	Scope        Scope
	Domain, Item string
}

// Selection selects a component of a structure. If Inner is not empty, it selects only these parts of the component.
type Selection struct {
	Component string
	Inner     []Selection
}

// Variable is a variable that a request accesses.
type Variable struct {
	Name   Name
	Select []Selection // the alternate access, if any
	// Unsupported is true if the request gives an address instead of a name, or selects elements of an array.
	Unsupported bool
}

// Access names the variables of a read or write request, either one by one or by the name of a list.
type Access struct {
	Variables []Variable
	List      *Name
}

// Class is a class of objects.
type Class int

// Classes of which an IED has objects.
const (
	Variables     Class = 0
	VariableLists Class = 2
	Domains       Class = 9
	otherClass    Class = -1
)

// Request is a decoded PDU from a client.
type Request struct {
	InvokeID uint32
	// Service is a Status, Identify, GetNameList, Read, Write, GetAttributes, GetListAttributes, Cancel, Conclude or
	// Rejection.
	Service any
}

// The services that a client can request.
type (
	// Status asks for the server's state.
	Status struct{}
	// Identify asks for the vendor, the model and the revision.
	Identify struct{}
	// GetNameList asks for the names of one class in one scope that follow the name After.
	GetNameList struct {
		Class         Class
		Scope         Scope
		Domain, After string
	}
	// Read asks for values.
	Read struct {
		Access
		echo []byte // the encoded access, if the response must repeat it
	}
	// Write sets values. They are not decoded yet, because an invalid value fails only its own variable.
	Write struct {
		Access
		Values []ber.Element
	}
	// GetAttributes asks for the type of a variable.
	GetAttributes struct{ Variable }
	// GetListAttributes asks for the members of a list.
	GetListAttributes struct{ Name Name }
	// Cancel withdraws the request with Request.InvokeID.
	Cancel struct{}
	// Conclude announces the release of the association.
	Conclude struct{}
	// Rejection is a reject PDU from the client. It must not be answered.
	Rejection struct{}
)

var (
	errService  = errors.New("the service is not supported")
	errModifier = errors.New("modifiers are not supported")
	errNesting  = fmt.Errorf("an alternate access has more than %d levels", MaxNesting)
	errTooMany  = fmt.Errorf("the request names more than %d variables and components", MaxVariables)
	errMissing  = errors.New("a mandatory parameter is missing")
)

// Decode decodes a PDU that a client has sent within an association. If the PDU is invalid or unsupported, Decode
// returns the reject PDU for it. The request points into pdu.
func Decode(pdu []byte) (r Request, reject []byte) {
	e, err := ber.NewFullReader(pdu).Next()
	if err != nil {
		return r, rejectPDU(invalidPDU)
	}
	switch e.Tag {
	case tagRequest:
		return decodeConfirmed(e)
	case tagConclude, tagConclude | constructed:
		return Request{Service: Conclude{}}, nil
	case tagReject:
		return Request{Service: Rejection{}}, nil
	case tagCancel:
		id, err := e.Unsigned("invokeID", 32)
		if err != nil {
			return r, rejectPDU(invalidPDU)
		}
		return Request{InvokeID: uint32(id), Service: Cancel{}}, nil
	case tagInitiate:
		return r, rejectPDU(illegalMapping)
	}
	return r, rejectPDU(unknownPDU)
}

func decodeConfirmed(e ber.Element) (r Request, reject []byte) {
	in := e.Sub()
	e, err := in.Expect(tagInteger, "invokeID")
	if err != nil {
		return r, rejectPDU(invalidPDU)
	}
	id, err := e.Unsigned("invokeID", 32)
	if err != nil {
		return r, rejectPDU(invalidPDU)
	}
	r.InvokeID = uint32(id)
	if e, err = in.Next(); err == nil {
		r.Service, err = new(decoder).service(e)
	}
	switch {
	case err == nil:
		return r, nil
	case errors.Is(err, errService):
		return Request{}, r.reject(unrecognisedService)
	case errors.Is(err, errModifier):
		return Request{}, r.reject(unrecognisedModifier)
	case errors.Is(err, errNesting):
		return Request{}, r.reject(recursionExceeded)
	case errors.Is(err, errTooMany):
		return Request{}, r.reject(valueOutOfRange)
	}
	return Request{}, r.RejectArgument()
}

// decoder decodes one service.
type decoder struct{ names int }

// count counts one variable or component against MaxVariables.
func (d *decoder) count() error {
	if d.names++; d.names > MaxVariables {
		return errTooMany
	}
	return nil
}

func (d *decoder) service(e ber.Element) (any, error) {
	switch e.Tag {
	case tagStatus:
		return Status{}, nil
	case tagIdentify, tagIdentify | constructed:
		return Identify{}, nil
	case tagNameList:
		return decodeNameList(e)
	case tagRead:
		return d.read(e)
	case tagWrite:
		return d.write(e)
	case tagAttributes:
		v, err := d.variable(e)
		return GetAttributes{v}, err
	case tagListAttributes:
		name, err := decodeName(e)
		return GetListAttributes{name}, err
	case tagSequence:
		return nil, errModifier
	}
	return nil, errService
}

func decodeNameList(e ber.Element) (GetNameList, error) {
	const tagClass, tagBasicClass, tagScope, tagAfter = 0xa0, 0x80, 0xa1, 0x82
	g := GetNameList{Class: otherClass}
	class, ok := e.Find(tagClass)
	if !ok {
		return g, errMissing
	}
	if basic, ok := class.Find(tagBasicClass); ok {
		n, err := basic.Unsigned("objectClass", 16)
		if err != nil {
			return g, err
		}
		g.Class = Class(n)
	}
	scope, _ := e.Find(tagScope) // Next fails if it is missing
	scope, err := scope.Sub().Next()
	if err != nil {
		return g, err
	}
	if g.Scope = Scope(scope.Tag - 0x80); g.Scope > Association {
		return g, fmt.Errorf("unknown scope 0x%02x", scope.Tag)
	}
	if g.Scope == Domain {
		g.Domain = string(scope.Value)
	}
	after, _ := e.Find(tagAfter) // it is optional
	g.After = string(after.Value)
	return g, nil
}

// decodeName decodes the ObjectName inside e. It does not check the characters: an invalid name matches no object.
func decodeName(e ber.Element) (Name, error) {
	e, err := e.Sub().Next()
	if err != nil {
		return Name{}, err
	}
	switch e.Tag {
	case 0x80:
		return Name{Scope: VMD, Item: string(e.Value)}, nil
	case 0x82:
		return Name{Scope: Association, Item: string(e.Value)}, nil
	case 0xa1:
		in := e.Sub()
		domain, err := in.Next()
		if err != nil {
			return Name{}, err
		}
		item, err := in.Next()
		return Name{Scope: Domain, Domain: string(domain.Value), Item: string(item.Value)}, err
	}
	return Name{}, fmt.Errorf("unknown kind of name 0x%02x", e.Tag)
}

func (d *decoder) read(e ber.Element) (r Read, err error) {
	const tagWithResult, tagSpecification = 0x80, 0xa1
	specification, _ := e.Find(tagSpecification) // Next fails if it is missing
	access, err := specification.Sub().Next()
	if err != nil {
		return r, err
	}
	if flag, ok := e.Find(tagWithResult); ok {
		echo, err := flag.Bool("specificationWithResult")
		if err != nil {
			return r, err
		}
		if echo {
			r.echo = ber.Wrap(0xa0, ber.Wrap(access.Tag, access.Value))
		}
	}
	r.Access, err = d.access(access)
	return r, err
}

func (d *decoder) write(e ber.Element) (w Write, err error) {
	in := e.Sub()
	if e, err = in.Next(); err != nil {
		return w, err
	}
	if w.Access, err = d.access(e); err != nil {
		return w, err
	}
	if e, err = in.Expect(0xa0, "listOfData"); err != nil {
		return w, err
	}
	for in = e.Sub(); in.More(); w.Values = append(w.Values, e) {
		if len(w.Values) == MaxVariables {
			return w, errTooMany
		}
		if e, err = in.Next(); err != nil {
			return w, err
		}
	}
	return w, nil
}

func (d *decoder) access(e ber.Element) (a Access, err error) {
	switch e.Tag {
	case tagListName:
		name, err := decodeName(e)
		return Access{List: &name}, err
	case tagVariables:
		for in := e.Sub(); in.More(); {
			entry, err := in.Expect(tagSequence, "variable")
			if err != nil {
				return a, err
			}
			v, err := d.variable(entry)
			if err != nil {
				return a, err
			}
			a.Variables = append(a.Variables, v)
		}
		return a, nil
	}
	return a, fmt.Errorf("unknown kind of access 0x%02x", e.Tag)
}

// variable decodes the specification of a variable and the optional alternate access inside e.
func (d *decoder) variable(e ber.Element) (v Variable, err error) {
	if err := d.count(); err != nil {
		return v, err
	}
	in := e.Sub()
	if e, err = in.Next(); err != nil || e.Tag != tagVariableName {
		return Variable{Unsupported: true}, err
	}
	if v.Name, err = decodeName(e); err != nil || !in.More() {
		return v, err
	}
	if e, err = in.Expect(tagAlternateAccess, "alternateAccess"); err != nil {
		return v, err
	}
	v.Select, err = d.selections(e, 1, &v.Unsupported)
	return v, err
}

// selections decodes an AlternateAccess (ISO 9506-2, 14.3). It sets *unsupported if an array is accessed.
func (d *decoder) selections(e ber.Element, level int, unsupported *bool) (all []Selection, err error) {
	const tagNested, tagNamed, tagComponent, tagNestedComponent = 0xa0, 0xa5, 0x81, 0x80
	if level > MaxNesting {
		return nil, errNesting
	}
	for in := e.Sub(); in.More(); {
		if e, err = in.Next(); err != nil {
			return nil, err
		}
		if err := d.count(); err != nil {
			return nil, err
		}
		if e.Tag == tagNamed { // The new name appears only in a type, never in a value.
			named := e.Sub()
			if _, err := named.Next(); err != nil {
				return nil, err
			}
			if e, err = named.Next(); err != nil {
				return nil, err
			}
		}
		var s Selection
		ok := e.Tag == tagComponent
		if e.Tag == tagNested {
			inner, _ := e.Find(tagSequence) // if it is missing, the complete component is selected
			if s.Inner, err = d.selections(inner, level+1, unsupported); err != nil {
				return nil, err
			}
			e, ok = e.Find(tagNestedComponent)
		}
		s.Component, *unsupported = string(e.Value), *unsupported || !ok
		all = append(all, s)
	}
	return all, nil
}
