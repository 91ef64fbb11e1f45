package move

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"bumpless/migrate/memory"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/stream"
)

// maxFlashBytes is the size of the largest flash memory that QEMU gives an x86 machine.
const maxFlashBytes = 16 << 20

// flash finds the writes to the guest's flash memory, which holds its UEFI variables.
//
// QEMU sends that memory in its first pass, and never reports a later write to it, with or without KVM. The destination
// would then replace the variables with their old values. QEMU does write each change to the memory's file at once.
type flash struct {
	migratorapi.Flash
	file *os.File
	// content and modified describe the file before the hypervisor's migration began.
	content  []byte
	modified time.Time
}

// watchFlash records the state of the file. It must be called before the hypervisor's migration begins. It returns nil
// if the guest has no flash memory.
func watchFlash(c migratorapi.Flash) (*flash, error) {
	if c.File == "" {
		return nil, nil
	}
	file, err := os.Open(c.File)
	if err != nil {
		return nil, err
	}
	f := &flash{Flash: c, file: file}
	f.content, f.modified, _ = f.read() // changed reads the file again, and decides whether an error matters
	return f, nil
}

func (f *flash) read() (content []byte, modified time.Time, err error) {
	info, err := f.file.Stat()
	if err != nil {
		return nil, modified, err
	}
	content = make([]byte, min(info.Size(), maxFlashBytes))
	if _, err := io.ReadFull(io.NewSectionReader(f.file, 0, maxFlashBytes), content); err != nil {
		return nil, info.ModTime(), err
	}
	return content, info.ModTime(), nil
}

// changed returns the content of the file if it has been written since watchFlash, and otherwise nil. A file that has
// not been written is not used, because it is older than the memory if its disk has stopped accepting writes.
func (f *flash) changed() ([]byte, error) {
	content, modified, err := f.read()
	if modified.Equal(f.modified) && (err != nil || f.content == nil || bytes.Equal(content, f.content)) {
		return nil, nil
	}
	return content, err
}

func (f *flash) close() {
	if f != nil {
		f.file.Close()
	}
}

// deliverFlash enters the flash memory in the table of pages to send, if the guest has written to it. It must follow
// the last page of the hypervisor's stream.
func (r *reader) deliverFlash() error {
	if r.flash == nil {
		return nil
	}
	content, err := r.flash.changed()
	if err != nil {
		return fmt.Errorf("read the guest's UEFI variables: %w", err)
	}
	if content == nil {
		return nil
	}
	block := slices.IndexFunc(r.blocks, func(b stream.Block) bool { return b.Name == r.flash.Block })
	if block < 0 || uint64(len(content)) > r.blocks[block].Size || len(content)%stream.PageSize != 0 {
		return fmt.Errorf("the guest has no memory block %s for the %d bytes of %s", r.flash.Block, len(content),
			r.flash.File)
	}
	for at := 0; at < len(content); at += stream.PageSize {
		page := memory.OrNil(content[at : at+stream.PageSize])
		if err := r.table.Arrive(block, uint64(at), page, time.Since(r.clock.first)); err != nil {
			return err
		}
	}
	return nil
}
