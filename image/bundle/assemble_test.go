package bundle

import (
	"bytes"
	"crypto/ed25519"
	"strings"
	"testing"
	"testing/iotest"
)

func TestAssembleRestoresTheBundle(t *testing.T) {
	var file bytes.Buffer
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	if err := Write(&file, Manifest{Version: "1"}, []byte("the kernel"), []byte("the root"), key); err != nil {
		t.Fatal(err)
	}
	header, err := Header(bytes.NewReader(file.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	got, err := Assemble(header, strings.NewReader("the kernel"), strings.NewReader("the root, and the rest of its slot"))
	if err != nil {
		t.Fatal(err)
	}
	if err := iotest.TestReader(got, file.Bytes()); err != nil {
		t.Error(err)
	}
}
