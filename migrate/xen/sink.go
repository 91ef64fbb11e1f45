package xen

import (
	"fmt"
	"os"

	"bumpless/migrate/libxc"
	"bumpless/migrate/stream"

	"golang.org/x/sys/unix"
)

// pagesAtOnce is the maximum number of pages in one record of the stream to the destination's xl.
const pagesAtOnce = 256

// sink writes the stream that the destination's xl loads the guest from.
type sink struct {
	pipe     *os.File
	out      *libxc.Writer
	identity Identity
	layout   layout
}

func newSink(pipe *os.File, i Identity) *sink {
	return &sink{pipe: pipe, out: libxc.NewWriter(pipe, pagesAtOnce), identity: i}
}

// Raw forwards the beginning of the migration stream, which contains the guest's configuration. It replaces the domain
// and interface names there by those that the guest has on this host.
func (s *sink) Raw(item []byte) error {
	head, err := libxc.Configure(item, s.identity.apply)
	if err != nil {
		return err
	}
	return s.out.Raw(head)
}

// Start decodes the guest's memory layout. It writes nothing, because xl gets the layout from the configuration.
func (s *sink) Start(item []byte) (blocks []stream.Block, err error) {
	s.layout, err = decode(item)
	return s.layout.blocks(), err
}

// Page writes one page of the guest.
func (s *sink) Page(block int, offset uint64, data []byte) error {
	if block < 0 || block >= len(s.layout) || offset/libxc.PageSize >= s.layout[block].Pages {
		return fmt.Errorf("page 0x%x of block %d is outside the guest's memory", offset, block)
	}
	return s.out.Page(s.layout[block].First+offset/libxc.PageSize, data)
}

// End is called after the guest's last page, and writes the pages that are still buffered.
func (s *sink) End() error { return s.out.Flush() }

// Tail writes the guest's device state.
func (s *sink) Tail(deviceState []byte) error { return s.out.Raw(deviceState) }

// Flush hands all pages to xl.
func (s *sink) Flush() error { return s.out.Flush() }

// Untaken returns the number of bytes in the pipe that xl has not read yet.
func (s *sink) Untaken() int64 {
	raw, err := s.pipe.SyscallConn()
	if err != nil {
		return 0
	}
	n := 0
	if err := raw.Control(func(fd uintptr) { n, err = unix.IoctlGetInt(int(fd), unix.TIOCINQ) }); err != nil {
		return 0 // unknown
	}
	return int64(n)
}
