package rmcp

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"encoding/binary"
	"slices"
)

var le = binary.LittleEndian

// Network functions of requests (IPMI 2.0, table 5-1).
const (
	NetFnChassis = 0x00
	NetFnSensor  = 0x04
	NetFnApp     = 0x06
	NetFnStorage = 0x0a
)

// Commands of NetFnApp (IPMI 2.0, appendix G).
const (
	getChannelAuthentication = 0x38
	setSessionPrivilege      = 0x3b
	closeSession             = 0x3c
)

// Addresses in an IPMI message (IPMI 2.0, 5.5).
const (
	bmcAddress     = 0x20
	consoleAddress = 0x81
)

// Fields of a datagram (IPMI 2.0, tables 13-8 and 13-16).
const (
	rmcpHeader     = "\x06\x00\xff\x07" // version 1.0, no acknowledgement, class IPMI
	formatRMCPPlus = 0x06
	headerBytes    = 16 // the RMCP header and the session header
	nextHeader     = 0x07

	payloadSealed      = 0xc0 // an IPMI message that is encrypted and authenticated
	payloadOpenSession = 0x10 // the type of each reply is the type of its request plus 1
	payloadRAKP1       = 0x12
	payloadRAKP3       = 0x14
)

// encode returns the request as an IPMI message (IPMI 2.0, figure 13-4).
func (r Request) encode(sequence byte) []byte {
	responder := r.Responder
	if responder == 0 {
		responder = bmcAddress
	}
	head := []byte{responder, r.NetFn<<2 | r.LUN&3}
	body := append([]byte{consoleAddress, sequence << 2, r.Command}, r.Data...)
	return slices.Concat(head, []byte{-sum(head)}, body, []byte{-sum(body)})
}

// decodeReply returns the completion code followed by the data, if message is the reply to the request. It does not
// verify the checksums, which the integrity code makes redundant.
func (r Request) decodeReply(sequence byte, message []byte) (reply []byte, ok bool) {
	if len(message) < 8 || message[1]>>2 != r.NetFn+1 || message[4]>>2 != sequence || message[5] != r.Command {
		return nil, false
	}
	return message[6 : len(message)-1], true
}

func sum(b []byte) (total byte) {
	for _, c := range b {
		total += c
	}
	return total
}

// encodeDatagram returns an RMCP+ datagram without a trailer.
func encodeDatagram(kind byte, session, sequence uint32, payload []byte) []byte {
	b := append([]byte(rmcpHeader), formatRMCPPlus, kind)
	b = le.AppendUint32(le.AppendUint32(b, session), sequence)
	return append(le.AppendUint16(b, uint16(len(payload))), payload...)
}

// decodeDatagram returns the payload of an RMCP+ datagram, if the payload has the given type.
func decodeDatagram(kind byte, b []byte) (payload []byte, ok bool) {
	if len(b) < headerBytes || b[0] != rmcpHeader[0] || b[3] != rmcpHeader[3] || b[4] != formatRMCPPlus || b[5] != kind {
		return nil, false
	}
	end := headerBytes + int(le.Uint16(b[14:]))
	if end > len(b) {
		return nil, false
	}
	return b[headerBytes:end], true
}

// keys protect the datagrams of one session.
type keys struct {
	suite     suite
	integrity []byte       // K1
	block     cipher.Block // AES-128 with K2
}

// code returns the integrity code of a datagram that ends with its Next Header field (IPMI 2.0, 13.28.4).
func (k keys) code(datagram []byte) []byte {
	return k.suite.mac(k.integrity, datagram[len(rmcpHeader):])[:k.suite.codeBytes]
}

// seal returns the datagram that carries an encrypted IPMI message (IPMI 2.0, 13.29).
func (k keys) seal(session, sequence uint32, message []byte) []byte {
	payload := append(make([]byte, aes.BlockSize), message...)
	rand.Read(payload[:aes.BlockSize])
	padding := byte(0)
	for (len(payload)+1)%aes.BlockSize != 0 {
		padding++
		payload = append(payload, padding)
	}
	payload = append(payload, padding)
	cipher.NewCBCEncrypter(k.block, payload[:aes.BlockSize]).CryptBlocks(payload[aes.BlockSize:], payload[aes.BlockSize:])
	return k.sign(encodeDatagram(payloadSealed, session, sequence, payload))
}

// sign appends the session trailer to a datagram.
func (k keys) sign(b []byte) []byte {
	padding := -(len(b) + 2) & 3
	b = append(append(b, bytes.Repeat([]byte{0xff}, padding)...), byte(padding), nextHeader)
	return append(b, k.code(b)...)
}

// open returns the IPMI message in a datagram of the session. It verifies the integrity code before it reads any field.
func (k keys) open(session uint32, b []byte) (sequence uint32, message []byte, ok bool) {
	signed := len(b) - k.suite.codeBytes
	if signed < headerBytes || !hmac.Equal(b[signed:], k.code(b[:signed])) {
		return 0, nil, false
	}
	payload, ok := decodeDatagram(payloadSealed, b[:signed])
	if !ok || le.Uint32(b[6:]) != session || len(payload) < 2*aes.BlockSize || len(payload)%aes.BlockSize != 0 {
		return 0, nil, false
	}
	message = make([]byte, len(payload)-aes.BlockSize)
	cipher.NewCBCDecrypter(k.block, payload[:aes.BlockSize]).CryptBlocks(message, payload[aes.BlockSize:])
	end := len(message) - 1 - int(message[len(message)-1])
	if end < 0 {
		return 0, nil, false
	}
	return le.Uint32(b[10:]), message[:end], true
}
