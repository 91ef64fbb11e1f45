package osi

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
)

// The tests of package mms/server send hand-built messages through this package, and let tshark decode its output.

type script struct {
	io.Reader
	io.Writer
}

var example = Association{tpduSize: 128, acse: 1, mms: 3}

func clientBytes() []byte {
	return slices.Concat(encodeConnection(tpduConnect, 0, []byte{parameterSize, 1, 7}), example.request([]byte{0xa8, 0}),
		example.Data([]byte{0x8b, 0}), example.Release())
}

func TestSegmentsOfEverySize(t *testing.T) {
	for n := 1; n < 700; n++ {
		pdu := bytes.Repeat([]byte{byte(n)}, n)
		wire := example.Data(pdu)
		for rest := wire; len(rest) > 0; {
			length := int(rest[2])<<8 | int(rest[3])
			if last := length == len(rest); length > 4+128 || last != (rest[6] == endOfMessage) {
				t.Fatalf("PDU of %d bytes: segment %x", n, rest[:7])
			}
			rest = rest[length:]
		}
		if got, err := example.Read(bytes.NewReader(wire), n); err != nil || !bytes.Equal(got[0], pdu) {
			t.Fatalf("PDU of %d bytes: Read() = %x, %v", n, got, err)
		}
	}
}

// endless repeats a segment, and counts the bytes that are read.
type endless struct {
	segment []byte
	read    int
}

func (e *endless) Read(b []byte) (int, error) {
	n := copy(b, e.segment[e.read%len(e.segment):])
	e.read += n
	return n, nil
}

func TestEndlessMessageIsCutOff(t *testing.T) {
	for _, size := range []int{0, 1, 1000, 65000} {
		in := &endless{segment: appendTPKT(nil, []byte{tpduData, 0}, make([]byte, size))}
		if _, err := example.Read(in, 2000); err == nil || size > 0 && !errors.Is(err, ErrTooLong) || in.read > 8*2100 {
			t.Errorf("segments of %d bytes: Read() = %v after %d bytes", size, err, in.read)
		}
	}
}

func TestEndOfAssociation(t *testing.T) {
	for want, wire := range map[error][]byte{
		ErrRelease: example.Release(), ErrReleased: example.Released(), ErrAborted: example.Abort(),
		io.EOF: {3, 0, 0, 11, 6, tpduDisconnect, 0, 1, 0, 1, 0},
	} {
		if _, err := example.Read(bytes.NewReader(wire), 100); err != want {
			t.Errorf("Read(%x) = %v; want %v", wire, err, want)
		}
	}
}

func FuzzReadRequest(f *testing.F) {
	f.Add(clientBytes())
	f.Fuzz(func(t *testing.T, input []byte) {
		in := bytes.NewReader(input)
		var out bytes.Buffer
		r, err := ReadRequest(script{in, &out})
		if err != nil {
			return
		}
		r.Refuse(NoReason, nil)
		out.Write(r.Accept([]byte{0xa9, 0}))
		if _, pdu, err := Connect(script{&out, io.Discard}, nil); r.acse == 1 && (err != nil || len(pdu) != 2) {
			t.Errorf("Connect() = %x, %v after Accept", pdu, err)
		}
		for err == nil {
			_, err = r.Read(in, 1000)
		}
	})
}

func FuzzConnect(f *testing.F) {
	var out bytes.Buffer
	r, err := ReadRequest(script{bytes.NewReader(clientBytes()), &out})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(slices.Concat(out.Bytes(), r.Accept([]byte{0xa9, 0})))
	f.Add(slices.Concat(out.Bytes(), r.Refuse(NoReason, nil)))
	f.Fuzz(func(t *testing.T, input []byte) {
		if a, _, err := Connect(script{bytes.NewReader(input), io.Discard}, nil); err == nil && a.tpduSize < 128 {
			t.Errorf("the TPDU size is %d", a.tpduSize)
		}
	})
}
