package snmp

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/gosnmp/gosnmp"

	"bumpless/appliance/config"
	"bumpless/iec61850/ber"
)

// EngineID returns the snmpEngineID of a host (RFC 3411, section 5). It depends only on the two names, so a trap
// receiver needs no change after the host's machine was replaced.
func EngineID(site, host string) []byte {
	const octets = 5 // the format of the rest
	sum := sha256.Sum256([]byte(site + "/" + host))
	return append(append(binary.BigEndian.AppendUint32(nil, 1<<31|enterprise), octets), sum[:8]...)
}

// User is a user with its keys. The keys are valid for one engine only, and do not reveal the passphrases.
type User struct {
	Name, Authentication, Privacy string
	AuthenticationKey, PrivacyKey []byte
}

// authentications lists the protocols of RFC 7860 with the length of their digests.
var authentications = map[string]struct {
	protocol gosnmp.SnmpV3AuthProtocol
	bytes    int
}{
	config.SNMPSHA256: {gosnmp.SHA256, 24}, config.SNMPSHA384: {gosnmp.SHA384, 32}, config.SNMPSHA512: {gosnmp.SHA512, 48},
}

// With the hashes above, the two competing ways to extend a key for AES-256 give the same key.
var ciphers = map[string]gosnmp.SnmpV3PrivProtocol{config.SNMPAES128: gosnmp.AES, config.SNMPAES256: gosnmp.AES256}

// NewUser derives the keys of a user for one engine (RFC 3414, 2.6).
func NewUser(u config.SNMPUser, engineID []byte, authenticationPassphrase, privacyPassphrase string) (User, error) {
	user := User{Name: u.Name, Authentication: u.AuthenticationProtocol(), Privacy: u.PrivacyProtocol()}
	p := user.parameters(engineID)
	p.AuthenticationPassphrase, p.PrivacyPassphrase = authenticationPassphrase, privacyPassphrase
	if err := p.InitSecurityKeys(); err != nil {
		return User{}, fmt.Errorf("derive the keys of the SNMP user %s: %w", u.Name, err)
	}
	user.AuthenticationKey, user.PrivacyKey = p.SecretKey, p.PrivacyKey
	return user, nil
}

func (u *User) parameters(engineID []byte) *gosnmp.UsmSecurityParameters {
	return &gosnmp.UsmSecurityParameters{
		AuthoritativeEngineID: string(engineID), UserName: u.Name,
		AuthenticationProtocol: authentications[u.Authentication].protocol, SecretKey: u.AuthenticationKey,
		PrivacyProtocol: ciphers[u.Privacy], PrivacyKey: u.PrivacyKey,
	}
}

// fault is a reason to refuse a message. Its value is the number of its counter in usmStats.
type fault int

const (
	unsupportedLevel fault = iota + 1
	notInTimeWindow
	unknownUser
	unknownEngine
	wrongDigest
	decryptionError
)

var faultNames = [...]string{
	unsupportedLevel: "it is not authenticated and encrypted", notInTimeWindow: "it is outside the time window",
	unknownUser: "the user is unknown", unknownEngine: "it is for another engine",
	wrongDigest:     "the authentication passphrase or protocol is wrong",
	decryptionError: "the privacy passphrase or protocol is wrong",
}

const (
	// maxMessage is the size limit of a request and of a response, in bytes.
	maxMessage = 8192
	// timeWindow is how far the time in a request may differ from the engine's time, in seconds (RFC 3414, 2.2.3).
	timeWindow = 150

	tagInteger, tagOctets, tagSequence = 0x02, 0x04, 0x30
)

// header is the part of a message that is never encrypted (RFC 3412, section 6, and RFC 3414, 2.4).
type header struct {
	id, maxSize, boots, time uint32
	flags                    gosnmp.SnmpV3MsgFlags
	engineID, user           []byte
	digest                   ber.Element
	// data is the scoped PDU, or its ciphertext.
	data ber.Element
}

// parseHeader returns an error unless message is an SNMPv3 message with the user-based security model.
func parseHeader(message []byte) (h header, err error) {
	next := func(r *ber.Reader, tag byte, what string) (e ber.Element) {
		if err == nil {
			e, err = r.Expect(tag, what)
		}
		return e
	}
	integer := func(r *ber.Reader, what string) uint32 {
		var n uint64
		if e := next(r, tagInteger, what); err == nil {
			n, err = e.Unsigned(what, 31)
		}
		return uint32(n)
	}
	outer := ber.NewReader(message, 0)
	m := next(outer, tagSequence, "message").Sub()
	version := integer(m, "version")
	global := next(m, tagSequence, "global data").Sub()
	h.id, h.maxSize = integer(global, "message ID"), integer(global, "maximum size")
	flags, model := next(global, tagOctets, "flags").Value, integer(global, "security model")
	wrapper := next(m, tagOctets, "security parameters").Sub()
	usm := next(wrapper, tagSequence, "security parameters").Sub()
	h.engineID = next(usm, tagOctets, "engine ID").Value
	h.boots, h.time = integer(usm, "engine boots"), integer(usm, "engine time")
	h.user, h.digest = next(usm, tagOctets, "user").Value, next(usm, tagOctets, "digest")
	next(usm, tagOctets, "salt")
	if err == nil {
		h.data, err = m.Next()
	}
	const minMaxSize, maxUser, privacyAlone = 484, 32, 2
	switch {
	case err != nil:
		return h, err
	case version != uint32(gosnmp.Version3) || model != uint32(gosnmp.UserSecurityModel):
		return h, errors.New("want SNMPv3 with the user-based security model")
	case len(flags) != 1 || flags[0]&byte(gosnmp.AuthPriv) == privacyAlone || h.maxSize < minMaxSize || len(h.user) > maxUser:
		return h, errors.New("a field of the header is out of range")
	case outer.More() || m.More() || global.More() || wrapper.More() || usm.More():
		return h, errors.New("unexpected data follows a field")
	}
	h.flags = gosnmp.SnmpV3MsgFlags(flags[0])
	return h, nil
}

// requestID returns the request ID of a message that is not encrypted, and otherwise 0.
func (h header) requestID() uint32 {
	e := h.data
	for r, i := e.Sub(), 0; h.data.Tag == tagSequence && i < 3; i++ { // the context's engine and name, and the PDU
		e, _ = r.Next() // a missing element is empty
	}
	if e, err := e.Sub().Expect(tagInteger, "request ID"); err == nil && h.data.Tag == tagSequence {
		id, _ := e.Unsigned("request ID", 31) // 0 is the right value for an unreadable ID (RFC 3412, 7.1)
		return uint32(id)
	}
	return 0
}

func (a *agent) engineTime() uint32 { return uint32(time.Since(a.started) / time.Second) }

// open checks and decrypts a message by RFC 3414, 3.2. It returns the request or a fault. It returns the user only if
// the digest is correct.
func (a *agent) open(message []byte, h header) (*gosnmp.SnmpPacket, *User, fault) {
	user := a.users[string(h.user)]
	switch skew := int64(h.time) - int64(a.engineTime()); {
	case !bytes.Equal(h.engineID, a.settings.EngineID):
		return nil, nil, unknownEngine
	case user == nil:
		return nil, nil, unknownUser
	case h.flags&gosnmp.AuthNoPriv == 0:
		return nil, nil, unsupportedLevel
	case !user.signed(message, h.digest):
		return nil, nil, wrongDigest
	case h.boots != a.boots || skew > timeWindow || skew < -timeWindow:
		return nil, user, notInTimeWindow
	case h.flags&gosnmp.AuthPriv != gosnmp.AuthPriv:
		return nil, user, unsupportedLevel
	case h.data.Tag != tagOctets: // the library would accept plain text here
		return nil, user, decryptionError
	}
	decoder := &gosnmp.GoSNMP{
		Version: gosnmp.Version3, SecurityModel: gosnmp.UserSecurityModel, MsgFlags: gosnmp.AuthPriv,
		SecurityParameters: user.parameters(a.settings.EngineID),
	}
	request, err := decoder.UnmarshalTrap(bytes.Clone(message), false) // it accepts every PDU, and overwrites its input
	if err != nil {
		return nil, user, decryptionError
	}
	return request, user, 0
}

// signed reports whether digest, which is an element of message, is the user's digest of the message.
func (u *User) signed(message []byte, digest ber.Element) bool {
	a := authentications[u.Authentication]
	if len(digest.Value) != a.bytes {
		return false
	}
	mac := hmac.New(a.protocol.HashType().New, u.AuthenticationKey)
	mac.Write(message[:digest.Offset])
	mac.Write(make([]byte, a.bytes))
	mac.Write(message[digest.Offset+a.bytes:])
	return hmac.Equal(mac.Sum(nil)[:a.bytes], digest.Value)
}

// seal encodes p as a message of this engine. p.MsgFlags gives its security level.
func (a *agent) seal(p gosnmp.SnmpPacket, u *User) ([]byte, error) {
	security := u.parameters(a.settings.EngineID)
	security.AuthoritativeEngineBoots, security.AuthoritativeEngineTime = a.boots, a.engineTime()
	security.PrivacyParameters = make([]byte, 8) // AES in CFB mode must never repeat a salt
	rand.Read(security.PrivacyParameters)
	p.Version, p.SecurityModel, p.SecurityParameters = gosnmp.Version3, gosnmp.UserSecurityModel, security
	p.MsgMaxSize, p.ContextEngineID = maxMessage, string(a.settings.EngineID)
	return p.MarshalMsg()
}

// report returns the message that informs the sender of a fault. Only the report of a wrong time is authenticated,
// because the sender sets its clock by it.
func (a *agent) report(h header, f fault, authenticated *User) ([]byte, error) {
	p := gosnmp.SnmpPacket{
		MsgID: h.id, PDUType: gosnmp.Report, RequestID: h.requestID(),
		Variables: []gosnmp.SnmpPDU{
			{Name: usmStatsOID.child(uint32(f), 0).String(), Type: gosnmp.Counter32, Value: uint32(a.faults[f])},
		},
	}
	if f == notInTimeWindow {
		p.MsgFlags = gosnmp.AuthNoPriv
		return a.seal(p, authenticated)
	}
	return a.seal(p, &User{Name: string(h.user)})
}
