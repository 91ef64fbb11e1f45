package mms

import (
	"encoding/hex"
	"math"
	"strings"
	"testing"

	"bumpless/iec61850/ber"
)

// The tests of package server compare the PDUs of each service with hand-built bytes.

func TestNamesFitThePDU(t *testing.T) {
	var names []string
	for i := range 3000 {
		names = append(names, strings.Repeat("n", 1+i%39))
	}
	for _, size := range []int{MinPDU, 127, 128, 129, 255, 256, 257, 1000, MaxPDU} {
		for first := range 39 {
			if n := len(Request{InvokeID: math.MaxUint32}.Names(names[first:], size)); n > size || n < size-64 {
				t.Errorf("Names() has %d bytes for a PDU size of %d", n, size)
			}
		}
	}
}

func wellFormed(pdu []byte) bool {
	r := ber.NewReader(pdu, 0)
	_, err := r.Next()
	return err == nil && !r.More()
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{
		"a0050201018200", "a00e020101a109a003800109a1028000", "8b00", "850101", "a006020101bf4d00",
		"a020020101a41b800101a116a0143012a008a1061a01441a0141a506810142820100",
		"a018020101a513a00c300aa008a1061a01441a0141a003830101", "a080020101ac80a1061a01441a014100000000",
	} {
		pdu, err := hex.DecodeString(seed)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(pdu)
	}
	f.Fuzz(func(t *testing.T, pdu []byte) {
		r, reject := Decode(pdu)
		if (r.Service == nil) != (reject != nil) || reject != nil && !wellFormed(reject) {
			t.Errorf("Decode() = %+v, %x; want either a request or a reject", r, reject)
		}
	})
}

func FuzzInitiate(f *testing.F) {
	f.Add([]byte{0xa8, 0x11, 0x80, 1, 100, 0x81, 1, 5, 0x82, 1, 5, 0xa4, 6, 0x80, 1, 1, 0x81, 1, 0})
	f.Fuzz(func(t *testing.T, pdu []byte) {
		answer, size := Initiate(pdu)
		if !wellFormed(answer) || (answer[0] == tagInitiateResponse) != (size >= MinPDU) || size > MaxPDU {
			t.Errorf("Initiate() = %x, %d", answer, size)
		}
	})
}
