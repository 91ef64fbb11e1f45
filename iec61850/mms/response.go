package mms

import (
	"fmt"

	"bumpless/iec61850/ber"
	"bumpless/iec61850/data"
)

// AccessError is the reason why one variable cannot be read or written (ISO 9506-2, 14.4.3).
type AccessError byte

// Access errors.
const (
	TemporarilyUnavailable AccessError = 2
	AccessDenied           AccessError = 3
	TypeInconsistent       AccessError = 7
	AccessUnsupported      AccessError = 9
	NonExistent            AccessError = 10
	ValueInvalid           AccessError = 11
	// Success is the result of a successful access. It is not a code of the standard.
	Success AccessError = 0xff
)

func (e AccessError) Error() string {
	if text, ok := accessErrors[e]; ok {
		return text
	}
	return fmt.Sprintf("data access error %d", byte(e))
}

var accessErrors = map[AccessError]string{
	TemporarilyUnavailable: "temporarily-unavailable",
	AccessDenied:           "object-access-denied",
	TypeInconsistent:       "type-inconsistent",
	AccessUnsupported:      "object-access-unsupported",
	NonExistent:            "object-non-existent",
	ValueInvalid:           "object-value-invalid",
}

// Append appends e as the result of a read or a write.
func (e AccessError) Append(dst []byte) []byte {
	if e == Success {
		return append(dst, 0x81, 0)
	}
	return append(dst, 0x80, 1, byte(e))
}

// AppendValue appends v as the result of a read. A value that cannot be encoded gives ValueInvalid.
func AppendValue(dst []byte, v data.Value) []byte {
	out, err := v.Append(dst)
	if err != nil {
		return ValueInvalid.Append(dst)
	}
	return out
}

// ServiceError is the reason why a request has failed (ISO 9506-2, 7.4).
type ServiceError struct{ Class, Code byte }

// Service errors.
var (
	TooLarge          = ServiceError{4, 3} // service: pdu-size
	ObjectUnsupported = ServiceError{7, 1} // access: object-access-unsupported
	NoSuchObject      = ServiceError{7, 2} // access: object-non-existent

	initiateOther   = ServiceError{8, 0}
	initiateVersion = ServiceError{8, 1}
	initiateSize    = ServiceError{8, 2}
	invalidInvokeID = ServiceError{10, 1}
)

func (e ServiceError) Error() string {
	return fmt.Sprintf("service error %d of class %d", e.Code, e.Class)
}

func (e ServiceError) encode(tag byte) []byte {
	return ber.Wrap(tag, ber.Wrap(0xa0, []byte{0x80 | e.Class, 1, e.Code}))
}

// Reasons to reject a confirmed request.
const (
	unrecognisedService  = 1
	unrecognisedModifier = 2
	invalidArgument      = 4
	recursionExceeded    = 8
	valueOutOfRange      = 9
)

// Reasons to reject a PDU.
const (
	unknownPDU = iota
	invalidPDU
	illegalMapping
)

func rejectPDU(reason byte) []byte { return ber.Wrap(tagReject, []byte{0x85, 1, reason}) }

func (r Request) id(tag byte) []byte { return ber.AppendUnsigned(nil, tag, uint64(r.InvokeID)) }

func (r Request) reject(reason byte) []byte {
	return ber.Wrap(tagReject, r.id(0x80), []byte{0x81, 1, reason})
}

// RejectArgument returns the PDU that rejects r for an invalid argument.
func (r Request) RejectArgument() []byte { return r.reject(invalidArgument) }

// Fail returns the confirmed error for r.
func (r Request) Fail(e ServiceError) []byte { return ber.Wrap(tagError, r.id(0x80), e.encode(0xa2)) }

// NotCancelled returns the answer to a Cancel whose request is not outstanding.
func (r Request) NotCancelled() []byte {
	return ber.Wrap(tagCancelError, r.id(0x80), invalidInvokeID.encode(0xa1))
}

// Concluded returns the answer to Conclude.
func Concluded() []byte { return []byte{tagConcluded, 0} }

func (r Request) respond(tag byte, parts ...[]byte) []byte {
	return ber.Wrap(tagResponse, r.id(tagInteger), ber.Wrap(tag|constructed, parts...))
}

// Operational returns the answer to Status: state changes are allowed, and the device is operational.
func (r Request) Operational() []byte { return r.respond(tagStatus, []byte{0x80, 1, 0, 0x81, 1, 0}) }

// Identity returns the answer to Identify.
func (r Request) Identity(vendor, model, revision string) []byte {
	return r.respond(tagIdentify,
		ber.Wrap(0x80, []byte(vendor)), ber.Wrap(0x81, []byte(model)), ber.Wrap(0x82, []byte(revision)))
}

// Names returns the answer to GetNameList, with as many of the names as fit into maxPDU bytes. It includes at least one
// name, so that a client cannot loop; the result may then be too long.
func (r Request) Names(names []string, maxPDU int) []byte {
	const overhead = 3*4 + 7 + 3 // three headers, the invoke ID, moreFollows
	var list []byte
	for len(names) > 0 && (list == nil || overhead+len(list)+3+len(names[0]) <= maxPDU) {
		list, names = ber.Append(list, tagIdentifier, []byte(names[0])), names[1:]
	}
	// moreFollows is always sent, because its default is true.
	return r.respond(tagNameList, ber.Wrap(0xa0, list), ber.AppendBool(nil, 0x81, len(names) > 0))
}

// Values returns the answer to Read. results holds the output of AppendValue or AccessError.Append for each variable.
func (r Request) Values(read Read, results []byte) []byte {
	return r.respond(tagRead, read.echo, ber.Wrap(0xa1, results))
}

// Written returns the answer to Write. results holds the output of AccessError.Append for each variable.
func (r Request) Written(results []byte) []byte { return r.respond(tagWrite, results) }

var notDeletable = []byte{0x80, 1, 0}

// Type returns the answer to GetAttributes.
func (r Request) Type(t data.Type) []byte {
	return r.respond(tagAttributes, notDeletable, ber.Wrap(0xa2, t.Append(nil)))
}

// Members returns the answer to GetListAttributes.
func (r Request) Members(names []Name) []byte {
	return r.respond(tagListAttributes, notDeletable, ber.Wrap(0xa1, encodeVariables(names)))
}

// Encode returns n as an ObjectName.
func (n Name) Encode() []byte {
	if n.Scope == Domain {
		return ber.Wrap(0xa1, ber.Wrap(tagIdentifier, []byte(n.Domain)), ber.Wrap(tagIdentifier, []byte(n.Item)))
	}
	return ber.Wrap(0x80|byte(n.Scope), []byte(n.Item))
}

func encodeVariables(names []Name) (list []byte) {
	for _, n := range names {
		list = ber.Append(list, tagSequence, ber.Wrap(tagVariableName, n.Encode()))
	}
	return list
}

// ReportList returns an information report with the encoded values of a list.
func ReportList(list Name, values []byte) []byte {
	return informationReport(ber.Wrap(tagListName, list.Encode()), values)
}

// ReportVariables returns an information report with the encoded values of the variables.
func ReportVariables(names []Name, values []byte) []byte {
	return informationReport(ber.Wrap(tagVariables, encodeVariables(names)), values)
}

func informationReport(access, values []byte) []byte {
	return ber.Wrap(tagUnconfirmed, ber.Wrap(0xa0, access, ber.Wrap(0xa0, values)))
}
