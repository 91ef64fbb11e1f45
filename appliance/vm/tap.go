package vm

import (
	"fmt"
	"hash/crc32"
	"path/filepath"
)

// Tap is the name of the interface of a copy's i-th port, which is there from Start on for as
// long as its QEMU lives.
func (s *Store) Tap(guest string, epoch uint64, i int) string {
	return PortTap(filepath.Base(s.Dir(guest, epoch)), i)
}

// tapName is the name of a copy's tap: two copies of a guest never share one.
func TapName(copyDir string) string {
	return fmt.Sprintf("tap%08x", crc32.ChecksumIEEE([]byte(copyDir)))
}
