package importer

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
)

// FuzzImageHeader reads arbitrary images. An accepted qcow2 image names no other file, and its size is within bounds.
func FuzzImageHeader(f *testing.F) {
	for _, set := range []int{28, 15, 79} { // in the size, the backing file's offset and the incompatible features
		head := append([]byte("QFI\xfb\x00\x00\x00\x03"), make([]byte, 96)...)
		head[set] = 4
		f.Add(head)
	}
	f.Add([]byte("QFI\xfb"))
	path := filepath.Join(f.TempDir(), "image")
	f.Fuzz(func(t *testing.T, b []byte) {
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		format, err := ImageFormat(path)
		if err == nil && format == config.FormatQcow2 && (slices.Max(b[8:16]) > 0 || b[7] == 3 && b[79]&4 != 0) {
			t.Errorf("ImageFormat() accepts an image that depends on another file")
		}
		if size, err := vm.ImageBytes(path, format); err == nil && (size <= 0 || size > 16<<40) {
			t.Errorf("ImageBytes() = %d; want 1 byte to 16 TiB", size)
		}
	})
}
