package build

import (
	"bytes"
	"debug/pe"
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"bumpless/image/secureboot"
)

// stub returns a minimal PE32+ program with one section and header space for a few more.
func stub() []byte {
	const peAt, optional, headers = 0x40, 240, 1024
	b := make([]byte, headers+512)
	le := binary.LittleEndian
	copy(b, "MZ")
	le.PutUint32(b[0x3c:], peAt)
	copy(b[peAt:], "PE\x00\x00")
	le.PutUint16(b[peAt+4:], pe.IMAGE_FILE_MACHINE_AMD64)
	le.PutUint16(b[peAt+peSections:], 1)
	le.PutUint16(b[peAt+peOptionalSize:], optional)
	le.PutUint16(b[peAt+peOptional:], 0x20b)
	le.PutUint32(b[peAt+peAlignment:], 4096)
	le.PutUint32(b[peAt+peFileAlignment:], 512)
	le.PutUint32(b[peAt+peImageSize:], 8192)
	le.PutUint32(b[peAt+peHeadersSize:], headers)
	le.PutUint32(b[peAt+peOptional+108:], 16) // data directories
	s := b[peAt+peOptional+optional:]
	copy(s, ".text")
	le.PutUint32(s[8:], 100)
	le.PutUint32(s[12:], 4096)
	le.PutUint32(s[16:], 512)
	le.PutUint32(s[20:], headers)
	return b
}

func TestSectionsAreReadAsTheyWereAdded(t *testing.T) {
	want := []section{{".cmdline", []byte("quiet")}, {".initrd", bytes.Repeat([]byte("i"), 5000)},
		{".linux", bytes.Repeat([]byte("l"), 512)}}
	program, err := appendSections(stub(), want)
	if err != nil {
		t.Fatal(err)
	}
	f, err := pe.NewFile(bytes.NewReader(program))
	if err != nil {
		t.Fatal(err)
	}
	end := uint32(4096)
	for i, s := range f.Sections {
		if s.VirtualAddress < end || s.VirtualAddress%4096 != 0 || s.Offset%512 != 0 {
			t.Errorf("section %s lies at %#x in memory and %#x in the file", s.Name, s.VirtualAddress, s.Offset)
		}
		end = s.VirtualAddress + s.VirtualSize
		if i == 0 {
			continue
		}
		data, err := s.Data()
		if err != nil || s.Name != want[i-1].name || !bytes.Equal(data[:s.VirtualSize], want[i-1].data) {
			t.Errorf("section %d is %s of %d bytes, %v; want %s of %d",
				i, s.Name, s.VirtualSize, err, want[i-1].name, len(want[i-1].data))
		}
	}
	if h := f.OptionalHeader.(*pe.OptionalHeader64); len(f.Sections) != 4 || h.SizeOfImage < end {
		t.Errorf("%d sections up to %#x in an image of %#x bytes", len(f.Sections), end, h.SizeOfImage)
	}
}

func TestAStubThatCannotTakeSectionsIsRefused(t *testing.T) {
	one := []section{{".linux", []byte("x")}}
	truncated, notPE := stub()[:0x50], stub()
	notPE[0x40] = 'X'
	for _, c := range []struct {
		stub     []byte
		sections []section
		want     string
	}{
		{nil, one, "no PE file"}, {truncated, one, "no PE32+ file"}, {notPE, one, "no PE32+ file"},
		{stub(), make([]section, 100), "no room"}, {stub(), []section{{".toolongname", []byte("x")}},
			"has an invalid name or size"}, {stub(), []section{{".empty", nil}}, "has an invalid name or size"},
	} {
		if _, err := appendSections(c.stub, c.sections); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("appendSections() = %v; want %q", err, c.want)
		}
	}
}

func TestASignedProgramIsTheSameEachTime(t *testing.T) {
	s, err := OpenSigner(newKeys(t))
	if err != nil {
		t.Fatal(err)
	}
	one, err := s.Sign(stub())
	if err != nil {
		t.Fatal(err)
	}
	two, err := s.Sign(stub())
	if err != nil || !bytes.Equal(one, two) || len(one) <= len(stub()) {
		t.Errorf("two signatures of one program differ, or %v", err)
	}
}

func TestAcceptsOnlyTrustedSigner(t *testing.T) {
	s, err := OpenSigner(newKeys(t))
	if err != nil {
		t.Fatal(err)
	}
	other, err := OpenSigner(newKeys(t))
	if err != nil {
		t.Fatal(err)
	}
	list, err := s.certificates()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		signer *Signer
		want   error
	}{{s, nil}, {other, secureboot.ErrRefused}} {
		program, err := c.signer.Sign(stub())
		if err != nil {
			t.Fatal(err)
		}
		if err := secureboot.Accepts(list.Bytes(), program); !errors.Is(err, c.want) {
			t.Errorf("Accepts() = %v; want %v", err, c.want)
		}
	}
	for what, program := range map[string][]byte{"unsigned": stub(), "no program": []byte("text")} {
		if err := secureboot.Accepts(list.Bytes(), program); !errors.Is(err, secureboot.ErrRefused) {
			t.Errorf("Accepts(%s) = %v; want it refused", what, err)
		}
	}
	if err := secureboot.Accepts([]byte("no list"), stub()); err == nil || errors.Is(err, secureboot.ErrRefused) {
		t.Errorf("Accepts() with an invalid list = %v; want an error other than ErrRefused", err)
	}
}
