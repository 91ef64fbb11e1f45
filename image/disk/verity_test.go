package disk

import (
	"bytes"
	"crypto/sha256"
	"strings"
	"testing"
)

func TestARootIsFoundByItsHash(t *testing.T) {
	partition := bytes.Repeat([]byte{7}, 4*Block)
	salt := []byte("salt")
	top := sha256.Sum256(append([]byte("salt"), partition[2*Block:3*Block]...))
	r := Root{Hash: top[:], Salt: salt, Blocks: 2}
	if again, err := ParseRoot(r.String()); err != nil || again.String() != r.String() {
		t.Errorf("ParseRoot(%s) = %s, %v; want the same", r, again, err)
	}
	if found, err := r.In(bytes.NewReader(partition)); err != nil || !found {
		t.Errorf("In() = %v, %v; want it found", found, err)
	}
	partition[2*Block+100] ^= 1
	if found, err := r.In(bytes.NewReader(partition)); err != nil || found {
		t.Errorf("In() of a changed tree = %v, %v; want it not found", found, err)
	}
	if _, err := r.In(bytes.NewReader(partition[:2*Block])); err == nil {
		t.Error("In() of a partition that is too short has no error")
	}
}

func TestADamagedRootIsFound(t *testing.T) {
	partition := bytes.Repeat([]byte("0123456789abcdef"), 300*Block/16) // three levels of hashes
	r := Root{Salt: []byte("salt"), Blocks: 300}
	level := partition
	var err error
	for len(level) > sha256.Size {
		if level, err = r.hashes(bytes.NewReader(level)); err != nil {
			t.Fatal(err)
		}
	}
	r.Hash = level
	if intact, err := r.Verify(bytes.NewReader(partition)); err != nil || !intact {
		t.Errorf("Verify() = %v, %v; want true", intact, err)
	}
	partition[len(partition)-1] ^= 1
	if intact, err := r.Verify(bytes.NewReader(partition)); err != nil || intact {
		t.Errorf("Verify() of a damaged root = %v, %v; want false", intact, err)
	}
}

func TestParseRootRejectsBadInput(t *testing.T) {
	hash := strings.Repeat("ab", 32)
	for text, want := range map[string]string{
		"": "want HASH:SALT:BLOCKS", hash + ":": "want HASH:SALT:BLOCKS", "ab::1": "the hash is not 32 bytes",
		hash + ":x:1": "the salt",
		hash + ":" + strings.Repeat("ab", 257) + ":1": "the salt", hash + "::0": "the number of blocks",
		hash + "::65537": "the number of blocks",
	} {
		if r, err := ParseRoot(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("ParseRoot(%.80q) = %v, %v; want %q", text, r, err, want)
		}
	}
}

func FuzzParseRoot(f *testing.F) {
	f.Add(strings.Repeat("ab", 32) + ":616263:12")
	f.Add("::")
	f.Fuzz(func(t *testing.T, text string) {
		r, err := ParseRoot(text)
		if err != nil {
			return
		}
		if again, err := ParseRoot(r.String()); err != nil || again.String() != r.String() {
			t.Errorf("ParseRoot(%q) is written as %s, which is read as %s, %v", text, r, again, err)
		}
	})
}
