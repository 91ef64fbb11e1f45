package ber

import (
	"bytes"
	"encoding/hex"
	"strings"
	"testing"
)

func TestFullReader(t *testing.T) {
	for _, c := range []struct{ name, input, value string }{
		{"short length", "a003800107", "800107"},
		{"length with leading zeros", "a086000000000003800107", "800107"},
		{"indefinite length", "a0808001070000", "800107"},
		{"nested indefinite lengths", "a080a180800200000000" + "0000", "a180800200000000"},
		{"long tag", "bf4d020500", "0500"},
		{"long tag inside an indefinite length", "a0809f8100000000", "9f810000"},
	} {
		input, _ := hex.DecodeString(c.input + "0500")
		r := NewFullReader(input)
		e, err := r.Next()
		if err != nil || e.Tag != input[0] || hex.EncodeToString(e.Value) != c.value {
			t.Errorf("%s: Next() = %x, %v; want %s", c.name, e.Value, err, c.value)
		}
		if _, err := e.Sub().Next(); err != nil {
			t.Errorf("%s: the inner element: %v", c.name, err)
		}
		if _, err := r.Expect(0x05, "null"); err != nil || r.More() {
			t.Errorf("%s: the following element: %v", c.name, err)
		}
	}
}

func TestFullReaderRejects(t *testing.T) {
	for _, text := range []string{
		"", "a0", "bf", "bf4d", "bf8181810100", "a001", "a082", "a08901000000000000000000", "80800000", "a080", "a0808001",
		strings.Repeat("a080", maxIndefinite+1) + strings.Repeat("0000", maxIndefinite+1),
	} {
		input, _ := hex.DecodeString(text)
		if e, err := NewFullReader(input).Next(); err == nil {
			t.Errorf("Next(%s) = %x; want an error", text, e.Value)
		}
	}
}

// FuzzFullReader checks that a full Reader agrees with a plain Reader on all that the plain Reader accepts.
func FuzzFullReader(f *testing.F) {
	f.Add([]byte{0xa0, 0x80, 0xbf, 0x4d, 0x81, 1, 0, 0, 0})
	f.Add([]byte{0x30, 0x82, 0, 2, 5, 0})
	f.Fuzz(func(t *testing.T, input []byte) {
		full, fullErr := NewFullReader(input).Next()
		plain, err := NewReader(input, 0).Next()
		if err == nil && (fullErr != nil || !bytes.Equal(plain.Value, full.Value)) {
			t.Errorf("Next() = %x, %v; want %x", full.Value, fullErr, plain.Value)
		}
		full.Path(0xa0, 0x80)
	})
}
