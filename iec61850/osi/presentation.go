package osi

import (
	"bytes"
	"errors"
	"fmt"

	"bumpless/iec61850/ber"
)

// Universal tags.
const (
	tagInteger  = 0x02
	tagOID      = 0x06
	tagExternal = 0x28
	tagSequence = 0x30
	tagSet      = 0x31
)

// Tags of the presentation protocol (ISO 8823-1, 8.2).
const (
	tagMode               = 0xa0
	tagNormalMode         = 0xa2
	tagCallingSelector    = 0x81
	tagCalledSelector     = 0x82
	tagRespondingSelector = 0x83
	tagContexts           = 0xa4
	tagContextResults     = 0xa5
	tagFullyEncoded       = 0x61
	tagSingleValue        = 0xa0
	tagOctetAligned       = 0x81
	tagUserAbort          = 0xa0
)

// maxContexts limits the presentation contexts that a client may propose. It needs two.
const maxContexts = 16

// Encoded object identifiers.
var (
	syntaxACSE = []byte{0x52, 0x01, 0x00, 0x01}       // 2.2.1.0.1
	syntaxMMS  = []byte{0x28, 0xca, 0x22, 0x02, 0x01} // 1.0.9506.2.1
	syntaxBER  = []byte{0x51, 0x01}                   // 2.1.1
	contextMMS = []byte{0x28, 0xca, 0x22, 0x02, 0x03} // 1.0.9506.2.3
	arcMMS     = contextMMS[:3]                       // 1.0.9506
)

var (
	normalMode      = ber.Wrap(tagMode, []byte{0x80, 1, 1})
	contextAccepted = ber.Wrap(tagSequence, []byte{0x80, 1, 0}, ber.Wrap(0x81, syntaxBER))
	// The provider rejects a context because of its abstract syntax or its transfer syntaxes.
	unknownSyntax   = ber.Wrap(tagSequence, []byte{0x80, 1, 2, 0x82, 1, 1})
	unknownEncoding = ber.Wrap(tagSequence, []byte{0x80, 1, 2, 0x82, 1, 2})
)

// negotiate stores the identifiers of the contexts for ACSE and MMS in a. It returns a result for each proposed
// context.
func (a *Association) negotiate(contexts ber.Element) (results []byte, err error) {
	var haveACSE, haveMMS bool
	for n, r := 0, contexts.Sub(); r.More(); n++ {
		if n == maxContexts {
			return nil, fmt.Errorf("more than %d presentation contexts are proposed", maxContexts)
		}
		context, err := r.Expect(tagSequence, "presentation context")
		if err != nil {
			return nil, err
		}
		id, err := contextID(context)
		if err != nil {
			return nil, err
		}
		syntax, _ := context.Find(tagOID) // a missing syntax is an unknown syntax
		result := contextAccepted
		switch {
		case !offersBER(context):
			result = unknownEncoding
		case !haveACSE && bytes.Equal(syntax.Value, syntaxACSE):
			a.acse, haveACSE = id, true
		case !haveMMS && bytes.HasPrefix(syntax.Value, arcMMS):
			a.mms, haveMMS = id, true
		default:
			result = unknownSyntax
		}
		results = append(results, result...)
	}
	if !haveACSE || !haveMMS {
		return nil, errors.New("the presentation contexts for ACSE and MMS in BER are not both proposed")
	}
	return results, nil
}

func offersBER(context ber.Element) bool {
	syntaxes, _ := context.Find(tagSequence) // a missing list is an empty list
	for r := syntaxes.Sub(); r.More(); {
		syntax, err := r.Next()
		if err != nil {
			return false
		}
		if bytes.Equal(syntax.Value, syntaxBER) {
			return true
		}
	}
	return false
}

func contextID(e ber.Element) (uint64, error) {
	id, ok := e.Find(tagInteger)
	if !ok {
		return 0, errors.New("the identifier of a presentation context is missing")
	}
	return id.Unsigned("presentation context", 31)
}

// encodedValue returns the value in a PDV-list or an EXTERNAL.
func encodedValue(e ber.Element) ([]byte, error) {
	value, ok := e.Find(tagSingleValue)
	if !ok {
		value, ok = e.Find(tagOctetAligned)
	}
	if !ok {
		return nil, errors.New("a presentation data value is missing")
	}
	return value.Value, nil
}

// values returns the values in fully encoded user data, at least one. All must belong to the context.
func values(userData ber.Element, context uint64) ([][]byte, error) {
	var all [][]byte
	for r := userData.Sub(); r.More() || all == nil; {
		list, err := r.Expect(tagSequence, "presentation data")
		if err != nil {
			return nil, err
		}
		if id, err := contextID(list); err != nil {
			return nil, err
		} else if id != context {
			return nil, fmt.Errorf("received data of presentation context %d; want %d", id, context)
		}
		value, err := encodedValue(list)
		if err != nil {
			return nil, err
		}
		all = append(all, value)
	}
	return all, nil
}

// inContext returns a PDV-list or an EXTERNAL with the value.
func inContext(tag byte, context uint64, value []byte) []byte {
	return ber.Wrap(tag, ber.Append(ber.AppendUnsigned(nil, tagInteger, context), tagSingleValue, value))
}

func userData(context uint64, value []byte) []byte {
	return ber.Wrap(tagFullyEncoded, inContext(tagSequence, context, value))
}

// connectParameters returns the parameters of a CP or CPA PPDU.
func connectParameters(ppdu []byte) (ber.Element, error) {
	set, err := ber.NewFullReader(ppdu).Expect(tagSet, "presentation connect")
	if err != nil {
		return ber.Element{}, err
	}
	parameters, ok := set.Find(tagNormalMode)
	if !ok {
		return ber.Element{}, errors.New("the presentation connection is not in normal mode")
	}
	return parameters, nil
}
