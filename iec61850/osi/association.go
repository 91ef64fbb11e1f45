// Package osi implements the layers between TCP and MMS, as IEC 61850-8-1 uses them: TPKT (RFC 1006), transport class 0
// (ISO 8073), the session kernel (ISO 8327-1), the presentation kernel (ISO 8823-1) and ACSE (ISO 8650-1).
//
//	client                          server
//	Connect   -- CR ------------->  ReadRequest
//	          <- CC --------------
//	          -- CN, CP, AARQ --->
//	          <- AC, CPA, AARE ---  Request.Accept, or RF, CPR, AARE: Request.Refuse
//	Data      <- DT ------------->  Data
//	Release   -- FN, RLRQ ------->
//	          <- DN, RLRE --------  Released
//
// The package reads from an io.Reader and returns the bytes to send. It has no sockets, timers or goroutines. It checks
// the size of a message before it reads each segment. It accepts all selectors and AP titles, because a TCP port has
// only one application behind it.
package osi

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"bumpless/iec61850/ber"
)

// Tags of ACSE (ISO 8650-1, 9.1).
const (
	tagAARQ            = 0x60
	tagAARE            = 0x61
	tagRLRQ            = 0x62
	tagRLRE            = 0x63
	tagABRT            = 0x64
	tagContextName     = 0xa1
	tagResult          = 0xa2
	tagDiagnostic      = 0xa3
	tagAuthentication  = 0xac
	tagPassword        = 0x80
	tagUserInformation = 0xbe
)

const (
	// maxConnect limits the message that requests or accepts an association. It is the session protocol's limit for
	// user data, which leaves room for a certificate, plus the session parameters.
	maxConnect = 10240 + 512
	// maxSelector limits the selectors and the context name that a response repeats.
	maxSelector = 16
	// maxEnvelope is the room for the session and presentation headers around an MMS PDU.
	maxEnvelope = 64
)

// ErrRefused is returned by Connect if the server refuses the association.
var ErrRefused = errors.New("the server has refused the association")

// Association holds what both sides have agreed. It does not change, so goroutines may share it.
type Association struct {
	tpduSize  int
	acse, mms uint64 // identifiers of the presentation contexts
}

// Request is a client's request for an association.
type Request struct {
	Association
	PDU      []byte // the MMS initiate request
	Password string // empty if the client has sent none

	version                               byte // of the session protocol
	sessionSelector, presentationSelector []byte
	contextResults, contextName           []byte
}

// ReadRequest confirms a transport connection and reads the request for an association. The caller must send the result
// of Accept or Refuse. If the request is invalid, ReadRequest refuses it and returns an error.
func ReadRequest(rw io.ReadWriter) (*Request, error) {
	c, err := readConnection(rw, tpduConnect)
	if err != nil {
		return nil, err
	}
	if _, err := rw.Write(encodeConnection(tpduConfirm, c.reference, c.parameters)); err != nil {
		return nil, err
	}
	message, err := readMessage(rw, maxConnect)
	if err != nil {
		return nil, err
	}
	r := &Request{Association: Association{tpduSize: c.size}}
	if err := r.decode(message); err != nil {
		_, writeErr := rw.Write(r.refuseSession([]byte{0}))
		return nil, errors.Join(err, writeErr)
	}
	return r, nil
}

func (r *Request) decode(message []byte) error {
	code, session, _, err := cutUnit(message)
	if err != nil {
		return err
	}
	if code != spduConnect {
		return fmt.Errorf("received session PDU 0x%02x before the association", code)
	}
	r.version = version2
	if bytes.Equal(findUnit(findUnit(session, sessionItem), sessionVersion), []byte{version1}) {
		r.version = version1
	}
	parameters, err := connectParameters(findUnit(session, sessionUserData, sessionExtendedData))
	if err != nil {
		return err
	}
	contexts, _ := parameters.Find(tagContexts) // negotiate rejects an empty list
	if r.contextResults, err = r.negotiate(contexts); err != nil {
		return err
	}
	aarq, pdu, err := r.decodeACSE(parameters, tagAARQ)
	if err != nil {
		return err
	}
	// A missing element has an empty value.
	selector, _ := parameters.Find(tagCalledSelector)
	name, _ := aarq.Path(tagContextName, tagOID)
	password, _ := aarq.Path(tagAuthentication, tagPassword)
	r.sessionSelector, r.presentationSelector = findUnit(session, sessionCalled), selector.Value
	r.contextName, r.Password, r.PDU = name.Value, string(password.Value), pdu
	if max(len(r.sessionSelector), len(r.presentationSelector), len(r.contextName)) > maxSelector {
		return fmt.Errorf("a selector or the application context name has more than %d bytes", maxSelector)
	}
	if !bytes.HasPrefix(r.contextName, arcMMS) {
		return fmt.Errorf("the application context %x is not MMS", r.contextName)
	}
	return nil
}

// decodeACSE returns the AARQ or AARE in the parameters of a presentation connection, and the MMS PDU in it.
func (a Association) decodeACSE(parameters ber.Element, tag byte) (apdu ber.Element, pdu []byte, err error) {
	data, _ := parameters.Find(tagFullyEncoded) // values rejects empty data
	all, err := values(data, a.acse)
	if err != nil {
		return apdu, nil, err
	}
	if apdu, err = ber.NewFullReader(all[0]).Expect(tag, "ACSE PDU"); err != nil {
		return apdu, nil, err
	}
	external, _ := apdu.Path(tagUserInformation, tagExternal) // encodedValue rejects an empty element
	pdu, err = encodedValue(external)
	return apdu, pdu, err
}

// Diagnostic is the reason for which a server refuses an association.
type Diagnostic byte

// Diagnostics of ACSE's service user.
const (
	NoReason              Diagnostic = 1
	AuthenticationFailure Diagnostic = 13
)

// response returns the parameters of a CPA or CPR PPDU.
func (r *Request) response(result byte, why Diagnostic, pdu []byte) []byte {
	var out, information []byte
	if len(r.presentationSelector) > 0 {
		out = ber.Wrap(tagRespondingSelector, r.presentationSelector)
	}
	if pdu != nil {
		information = ber.Wrap(tagUserInformation, inContext(tagExternal, r.mms, pdu))
	}
	const serviceUser = 0xa1
	aare := ber.Wrap(tagAARE,
		ber.Wrap(tagContextName, ber.Wrap(tagOID, r.contextName)),
		ber.Wrap(tagResult, []byte{tagInteger, 1, result}),
		ber.Wrap(tagDiagnostic, ber.Wrap(serviceUser, []byte{tagInteger, 1, byte(why)})),
		information)
	return append(ber.Append(out, tagContextResults, r.contextResults), userData(r.acse, aare)...)
}

// Accept returns the bytes that accept the association with the MMS initiate response pdu.
func (r *Request) Accept(pdu []byte) []byte {
	var selector []byte
	if len(r.sessionSelector) > 0 {
		selector = unit(sessionCalled, r.sessionSelector)
	}
	cpa := ber.Wrap(tagSet, normalMode, ber.Wrap(tagNormalMode, r.response(0, 0, pdu)))
	return segments(unit(spduAccept, sessionTerms(r.version), selector, unit(sessionUserData, cpa)), r.tpduSize)
}

// Refuse returns the bytes that refuse the association. pdu is an MMS initiate error, or nil.
func (r *Request) Refuse(why Diagnostic, pdu []byte) []byte {
	const rejectedPermanent = 1
	return r.refuseSession(ber.Append([]byte{refusedByUser}, tagSequence, r.response(rejectedPermanent, why, pdu)))
}

func (r *Request) refuseSession(reason []byte) []byte {
	spdu := unit(spduRefuse, unit(sessionDisconnect, []byte{releaseTransport}), unit(sessionReason, reason))
	return segments(spdu, r.tpduSize)
}

// Connect requests an association with the MMS initiate request pdu, and returns the initiate response. It uses the
// customary selectors.
func Connect(rw io.ReadWriter, pdu []byte) (Association, []byte, error) {
	transport := []byte{parameterSize, 1, maxSizeLog, parameterCalled, 2, 0, 1, parameterCalling, 2, 0, 1}
	if _, err := rw.Write(encodeConnection(tpduConnect, 0, transport)); err != nil {
		return Association{}, nil, err
	}
	c, err := readConnection(rw, tpduConfirm)
	if err != nil {
		return Association{}, nil, err
	}
	a := Association{tpduSize: c.size, acse: 1, mms: 3}
	if _, err := rw.Write(a.request(pdu)); err != nil {
		return Association{}, nil, err
	}
	message, err := readMessage(rw, maxConnect)
	if err != nil {
		return Association{}, nil, err
	}
	code, session, _, err := cutUnit(message)
	if err != nil || code != spduAccept {
		return Association{}, nil, errors.Join(ErrRefused, err)
	}
	parameters, err := connectParameters(findUnit(session, sessionUserData))
	if err != nil {
		return Association{}, nil, err
	}
	_, pdu, err = a.decodeACSE(parameters, tagAARE)
	return a, pdu, err
}

func (a Association) request(pdu []byte) []byte {
	context := func(id uint64, syntax []byte) []byte {
		return ber.Wrap(tagSequence, ber.AppendUnsigned(nil, tagInteger, id), ber.Wrap(tagOID, syntax),
			ber.Wrap(tagSequence, ber.Wrap(tagOID, syntaxBER)))
	}
	aarq := ber.Wrap(tagAARQ, ber.Wrap(tagContextName, ber.Wrap(tagOID, contextMMS)),
		ber.Wrap(tagUserInformation, inContext(tagExternal, a.mms, pdu)))
	selector := []byte{0, 0, 0, 1}
	cp := ber.Wrap(tagSet, normalMode, ber.Wrap(tagNormalMode,
		ber.Wrap(tagCallingSelector, selector), ber.Wrap(tagCalledSelector, selector),
		ber.Wrap(tagContexts, context(a.acse, syntaxACSE), context(a.mms, syntaxMMS)), userData(a.acse, aarq)))
	return segments(unit(spduConnect, sessionTerms(version2), unit(sessionCalling, selector[2:]),
		unit(sessionCalled, selector[2:]), unit(sessionUserData, cp)), a.tpduSize)
}

// Errors of Read for the messages that end an association.
var (
	ErrRelease  = errors.New("the peer requests the release of the association")
	ErrReleased = errors.New("the peer has released the association")
	ErrAborted  = errors.New("the peer has aborted the association")
)

// Read reads one message and returns the MMS PDUs in it; stacks send one. maxPDU is the agreed size of a PDU. After
// ErrRelease, the caller must send the result of Released.
func (a Association) Read(r io.Reader, maxPDU int) ([][]byte, error) {
	message, err := readMessage(r, maxPDU+maxEnvelope)
	if err != nil {
		return nil, err
	}
	for range 2 { // GIVE TOKENS and DATA TRANSFER
		var code byte
		code, _, message, err = cutUnit(message)
		switch {
		case err != nil:
			return nil, err
		case code == spduFinish:
			return nil, ErrRelease
		case code == spduDisconnect:
			return nil, ErrReleased
		case code == spduAbort:
			return nil, ErrAborted
		case code != spduData:
			return nil, fmt.Errorf("received session PDU 0x%02x instead of data", code)
		}
	}
	data, err := ber.NewFullReader(message).Expect(tagFullyEncoded, "presentation data")
	if err != nil {
		return nil, err
	}
	return values(data, a.mms)
}

// Data returns the bytes that carry an MMS PDU.
func (a Association) Data(pdu []byte) []byte {
	return segments(append([]byte{spduData, 0, spduData, 0}, userData(a.mms, pdu)...), a.tpduSize)
}

// normally is the content of an ACSE PDU for a normal release, or for an abort by the service user.
var normally = []byte{0x80, 1, 0}

// Release returns the bytes that request the release of the association.
func (a Association) Release() []byte { return a.release(spduFinish, tagRLRQ) }

// Released returns the bytes that confirm the release of the association.
func (a Association) Released() []byte { return a.release(spduDisconnect, tagRLRE) }

func (a Association) release(code, tag byte) []byte {
	return segments(unit(code, unit(sessionUserData, userData(a.acse, ber.Wrap(tag, normally)))), a.tpduSize)
}

// Abort returns the bytes that abort the association.
func (a Association) Abort() []byte {
	aru := ber.Wrap(tagUserAbort, userData(a.acse, ber.Wrap(tagABRT, normally)))
	disconnect := unit(sessionDisconnect, []byte{releaseTransport | userAbort})
	return segments(unit(spduAbort, disconnect, unit(sessionUserData, aru)), a.tpduSize)
}
