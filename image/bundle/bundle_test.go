package bundle

import (
	"bytes"
	"crypto/ed25519"
	"io"
	"strings"
	"testing"
)

func newKey(seed byte) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize))
}

func public(keys ...ed25519.PrivateKey) (list []ed25519.PublicKey) {
	for _, k := range keys {
		list = append(list, k.Public().(ed25519.PublicKey))
	}
	return list
}

func made(t testing.TB, key ed25519.PrivateKey) []byte {
	t.Helper()
	var b bytes.Buffer
	m := Manifest{Version: "1.2.0", Hardware: Hardware, Security: 3, MinVersion: "1.0.0"}
	if err := Write(&b, m, []byte("a kernel"), []byte("a root file system"), key); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestABundleIsReadAsItWasWritten(t *testing.T) {
	file := made(t, newKey(1))
	b, err := Open(bytes.NewReader(file), public(newKey(2), newKey(1)))
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Verify(); err != nil {
		t.Error(err)
	}
	for name, want := range map[string]string{Kernel: "a kernel", Root: "a root file system"} {
		var got bytes.Buffer
		r, size := b.File(name)
		if _, err := got.ReadFrom(r); err != nil || got.String() != want || size != int64(len(want)) {
			t.Errorf("File(%s) = %q of %d bytes, %v; want %q", name, &got, size, err, want)
		}
	}
}

func TestNoByteOfABundleCanBeChanged(t *testing.T) {
	file := made(t, newKey(1))
	for i := range file {
		changed := bytes.Clone(file)
		changed[i] ^= 1
		b, err := Open(bytes.NewReader(changed), public(newKey(1)))
		if err == nil {
			err = b.Verify()
		}
		if err == nil {
			t.Errorf("a bundle with byte %d changed is taken", i)
		}
	}
	for n := range file {
		b, err := Open(bytes.NewReader(file[:n]), public(newKey(1)))
		if err == nil {
			err = b.Verify()
		}
		if err == nil {
			t.Errorf("a bundle of %d of %d bytes is taken", n, len(file))
		}
	}
}

// The file may change, or its disk may fail, between Verify and the installation.
func TestAFileThatChangedAfterTheCheckIsNotCopied(t *testing.T) {
	for what, change := range map[string]func([]byte) []byte{
		"changed":   func(b []byte) []byte { b[len(b)-1] ^= 1; return b },
		"cut short": func(b []byte) []byte { return b[:len(b)-3] },
	} {
		file := made(t, newKey(1))
		at := &changing{file}
		b, err := Open(at, public(newKey(1)))
		if err != nil {
			t.Fatal(err)
		}
		if err := b.Verify(); err != nil {
			t.Fatal(err)
		}
		at.b = change(at.b)
		r, _ := b.File(Root)
		if _, err := io.Copy(io.Discard, r); err == nil || !strings.Contains(err.Error(), "root is damaged") {
			t.Errorf("a root that was %s after Verify() is read with %v; want an error", what, err)
		}
	}
}

type changing struct{ b []byte }

func (c *changing) ReadAt(p []byte, at int64) (int, error) { return bytes.NewReader(c.b).ReadAt(p, at) }

func TestABundleOfAnotherKeyIsRefused(t *testing.T) {
	if _, err := Open(bytes.NewReader(made(t, newKey(1))), public(newKey(2))); err == nil ||
		!strings.Contains(err.Error(), "not signed by a key") {
		t.Errorf("Open() = %v; want it refused", err)
	}
}

func TestFits(t *testing.T) {
	m := Manifest{Version: "1.2.0", Hardware: Hardware, Security: 3, MinVersion: "1.0.0"}
	for _, c := range []struct {
		host Host
		want string
	}{
		{Host{"1.1.0", 3, false}, ""}, {Host{"1.3.0", 2, true}, ""}, {Host{"1.0.0", 0, false}, ""},
		{Host{"1.3.0", 4, false}, "security level 3"}, {Host{"0.9.9", 3, false}, "install the required version first"},
		{Host{"1.0.0-rc1", 3, false}, "install the required version first"},
	} {
		err := m.Fits(c.host)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("Fits(%+v) = %v; want %q", c.host, err, c.want)
		}
	}
	m.Hardware = "arm64"
	if m.Fits(Host{"1.1.0", 3, false}) == nil {
		t.Error("a bundle for other hardware is taken")
	}
}

func FuzzOpen(f *testing.F) {
	key := newKey(1)
	f.Add(made(f, key))
	f.Add([]byte(magic))
	f.Add(append([]byte(magic), 0, 0, 0, 1, 255, 255, 255, 255))
	f.Fuzz(func(t *testing.T, file []byte) {
		if b, err := Open(bytes.NewReader(file), public(key)); err == nil {
			_ = b.Verify() // any result is fine, as long as it returns
		}
	})
}
