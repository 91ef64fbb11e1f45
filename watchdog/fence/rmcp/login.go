package rmcp

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"net"
	"slices"
)

// Maximum lengths of the user name and the password, in bytes (IPMI 2.0, 22.28 and 22.30).
const (
	MaxUser     = 16
	MaxPassword = 20
)

// ErrRefused means that the BMC has refused the login, or has not proved that it knows the password.
var ErrRefused = errors.New("the login failed")

const (
	operator       = 0x03 // the privilege level that power control needs (IPMI 2.0, appendix G)
	nameOnlyLookup = 0x10
	aesCBC128      = 0x01
)

// suite is a cipher suite (IPMI 2.0, table 22-20). Every suite here encrypts with AES-CBC-128.
type suite struct {
	id                        byte
	authentication, integrity byte // algorithm numbers
	hash                      func() hash.Hash
	codeBytes                 int
}

// suites are tried in this order; old BMCs have only suite 3. The BMC is not asked for its suites, because some devices
// ignore that query.
var suites = []suite{
	{id: 17, authentication: 3, integrity: 4, hash: sha256.New, codeBytes: 16},
	{id: 3, authentication: 1, integrity: 1, hash: sha1.New, codeBytes: 12},
}

func (s suite) mac(key []byte, parts ...[]byte) []byte {
	h := hmac.New(s.hash, key)
	h.Write(slices.Concat(parts...))
	return h.Sum(nil)
}

// Login opens a session with operator privileges over a connected datagram socket. The session owns conn. Login closes
// conn if it fails.
func Login(ctx context.Context, conn net.Conn, user, password string) (s *Session, err error) {
	defer func() {
		if err != nil {
			conn.Close()
		}
	}()
	if len(user) > MaxUser || len(password) > MaxPassword {
		return nil, fmt.Errorf("IPMI allows at most %d bytes for the user and %d for the password", MaxUser, MaxPassword)
	}
	if err := greet(ctx, conn); err != nil {
		return nil, err
	}
	var failures []error
	for _, suite := range suites {
		s = &Session{conn: conn, keys: keys{suite: suite}}
		if err = s.open(ctx); err == nil {
			err = s.agreeOnKeys(ctx, user, []byte(password))
		}
		if err == nil {
			return s, s.raisePrivilege(ctx)
		}
		failures = append(failures, fmt.Errorf("cipher suite %d: %w", suite.id, err))
	}
	return nil, errors.Join(failures...)
}

// greet sends Get Channel Authentication Capabilities in the format of IPMI 1.5, with which every session starts (IPMI
// 2.0, 13.15). The reply is not authenticated, so its content is not used.
func greet(ctx context.Context, conn net.Conn) error {
	const thisChannelWithIPMI20 = 0x8e
	m := Request{NetFn: NetFnApp, Command: getChannelAuthentication, Data: []byte{thisChannelWithIPMI20, operator}}.encode(0)
	datagram := slices.Concat([]byte(rmcpHeader), make([]byte, 9), []byte{byte(len(m))}, m)
	return exchange(ctx, conn, func() []byte { return datagram }, func([]byte) bool { return true })
}

// step sends one message of the login, and returns the reply's fields after the session ID. These have at least size
// bytes. All messages start with a tag, a status and two more bytes (IPMI 2.0, 13.17 to 13.23).
func (s *Session) step(ctx context.Context, kind byte, size int, fields ...[]byte) ([]byte, error) {
	tag := s.keys.suite.id
	datagram := encodeDatagram(kind, 0, 0, append([]byte{tag, 0, 0, 0}, slices.Concat(fields...)...))
	var reply []byte
	err := exchange(ctx, s.conn, func() []byte { return datagram }, func(b []byte) (ok bool) {
		if reply, ok = decodeDatagram(kind+1, b); !ok || len(reply) < 2 || reply[0] != tag {
			return false
		}
		return reply[1] != 0 || len(reply) >= 8+size && le.Uint32(reply[4:]) == s.ownID
	})
	if err != nil {
		return nil, err
	}
	if reply[1] != 0 {
		return nil, fmt.Errorf("%w with RMCP+ status %#02x", ErrRefused, reply[1])
	}
	return reply[8:], nil
}

// open proposes the algorithms and exchanges the session IDs. It ignores the algorithms in the reply: if the BMC uses
// other algorithms, its codes do not verify.
func (s *Session) open(ctx context.Context) error {
	id := make([]byte, 4)
	rand.Read(id)
	id[0] |= 1 // 0 means "no session"
	s.ownID = le.Uint32(id)
	propose := func(purpose, algorithm byte) []byte { return []byte{purpose, 0, 0, 8, algorithm, 0, 0, 0} }
	reply, err := s.step(ctx, payloadOpenSession, 4, id,
		propose(0, s.keys.suite.authentication), propose(1, s.keys.suite.integrity), propose(2, aesCBC128))
	if err == nil {
		s.bmcID = le.Uint32(reply)
	}
	return err
}

// agreeOnKeys runs the RAKP key exchange, in which both sides prove that they know the password (IPMI 2.0, 13.31).
func (s *Session) agreeOnKeys(ctx context.Context, user string, password []byte) error {
	suite := s.keys.suite
	ownID, bmcID := le.AppendUint32(nil, s.ownID), le.AppendUint32(nil, s.bmcID)
	ownRandom := make([]byte, 16)
	rand.Read(ownRandom)
	role, name := []byte{nameOnlyLookup | operator}, append([]byte{byte(len(user))}, user...)

	size := suite.hash().Size()
	reply, err := s.step(ctx, payloadRAKP1, 32+size, bmcID, ownRandom, role, []byte{0, 0}, name)
	if err != nil {
		return err
	}
	bmcRandom, guid := reply[:16], reply[16:32]
	if !hmac.Equal(reply[32:32+size], suite.mac(password, ownID, bmcID, ownRandom, bmcRandom, guid, role, name)) {
		return fmt.Errorf("%w: the BMC has another password", ErrRefused)
	}

	sessionKey := suite.mac(password, ownRandom, bmcRandom, role, name)
	reply, err = s.step(ctx, payloadRAKP3, suite.codeBytes, bmcID, suite.mac(password, bmcRandom, ownID, role, name))
	if err != nil {
		return err
	}
	if !hmac.Equal(reply[:suite.codeBytes], suite.mac(sessionKey, ownRandom, bmcID, guid)[:suite.codeBytes]) {
		return fmt.Errorf("%w: the BMC has derived another session key; a BMC key (Kg) is not supported", ErrRefused)
	}
	s.keys.integrity = suite.mac(sessionKey, bytes.Repeat([]byte{1}, 20)) // IPMI 2.0, 13.32
	s.keys.block, err = aes.NewCipher(suite.mac(sessionKey, bytes.Repeat([]byte{2}, 20))[:16])
	return err
}

// raisePrivilege raises a new session from user to operator privileges.
func (s *Session) raisePrivilege(ctx context.Context) error {
	_, err := s.Do(ctx, Request{NetFn: NetFnApp, Command: setSessionPrivilege, Data: []byte{operator}})
	if errors.As(err, new(Code)) {
		s.Close(ctx)
		return fmt.Errorf("%w: request operator privileges: %w", ErrRefused, err)
	}
	return err
}
