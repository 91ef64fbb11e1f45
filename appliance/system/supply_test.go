package system

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"bumpless/appliance/api"
	"bumpless/image/bundle"
	"bumpless/image/disk"
)

func TestAnInstalledReleaseIsSuppliedAsItsBundle(t *testing.T) {
	dir, key := t.TempDir(), ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	kernel, root := bytes.Repeat([]byte("kernel"), 100_000), bytes.Repeat([]byte("root"), 200_000)
	var want, got bytes.Buffer
	err := bundle.Write(&want, bundle.Manifest{Version: "1"}, kernel, root, key)
	header, headerErr := bundle.Header(bytes.NewReader(want.Bytes()))
	if err := errors.Join(err, headerErr,
		os.WriteFile(filepath.Join(dir, disk.HeaderFile("1")), header, 0o600),
		os.WriteFile(filepath.Join(dir, disk.KernelFile("1")), kernel, 0o600),
		os.WriteFile(filepath.Join(dir, "slot"), append(root, "unused"...), 0o600)); err != nil {
		t.Fatal(err)
	}
	read := func(offset int64) (api.ReleasePart, error) {
		return readBundle(dir, "1", filepath.Join(dir, "slot"), offset)
	}
	if err := download(&got, io.Discard, read); err != nil || !bytes.Equal(got.Bytes(), want.Bytes()) {
		t.Errorf("download() = %d bytes, %v; want the %d bytes of the bundle", got.Len(), err, want.Len())
	}
	for _, offset := range []int64{-1, int64(want.Len())} {
		if _, err := read(offset); err == nil {
			t.Errorf("readBundle(%d) = nil; want an error", offset)
		}
	}
}

func TestDownloadIsBounded(t *testing.T) {
	for _, part := range []api.ReleasePart{{Size: 10}, {Size: maxBundle + 1, Data: []byte{1}}, {Data: []byte{1}}} {
		if download(io.Discard, io.Discard, func(int64) (api.ReleasePart, error) { return part, nil }) == nil {
			t.Errorf("download(%+v) = nil; want an error", part)
		}
	}
}
