package send

import (
	"bumpless/migrate/digest"
	"bumpless/migrate/stream"
)

// unread identifies a page in a batch whose content must be read from guest memory before the batch is sent.
type unread struct {
	page    int // index in batch.pages
	content int // index in batch.contents
	at      int // the page's number in the table
}

// readOnSend fills in the batch's missing page contents from the guest's memory, and records the hashes (tags) of what
// it read.
//
// The guest is running and may write a page during the read. That is safe, because QEMU reports every page that is
// written after its dirty-page scan, and the page is then sent again. The last transfer of a page is therefore read
// after the last write. It equals the last content in QEMU's migration stream, from which the source computes its
// memory digest.
func (t *Table) readOnSend(b *batch) error {
	if len(b.unread) == 0 {
		return nil
	}
	tags, err := t.readUnread(b)
	if err != nil {
		return err
	}
	t.noteSent(b, tags)
	return nil
}

func (t *Table) readUnread(b *batch) (tags []digest.Tag, err error) {
	for begin := 0; begin < len(b.unread); {
		end := begin + 1
		for end < len(b.unread) && b.follows(b.unread[end-1], b.unread[end]) {
			end++
		}
		if err := t.readRun(b, b.unread[begin:end]); err != nil {
			return nil, err
		}
		begin = end
	}
	for _, u := range b.unread {
		p := b.pages[u.page]
		is := t.hasher.Tag(int(p.Block), uint64(p.Index), p.Data)
		b.contents[u.content].hash = t.hasher.Content(int(p.Block), uint64(p.Index), is)
		tags = append(tags, is)
	}
	return tags, nil
}

func (t *Table) noteSent(b *batch, tags []digest.Tag) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, u := range b.unread {
		t.pages.Sent(u.at, b.pages[u.page].Version, tags[i])
	}
	t.read += int64(len(b.unread)) * stream.PageSize
	b.unread = b.unread[:0]
}

// follows reports whether the page other directly follows the page one in guest memory.
func (b *batch) follows(one, other unread) bool {
	p, q := b.pages[one.page], b.pages[other.page]
	return p.Block == q.Block && p.Index+1 == q.Index
}

// readRun reads a run of consecutive pages from guest memory.
func (t *Table) readRun(b *batch, run []unread) error {
	buffers := make([][]byte, len(run))
	for i, u := range run {
		buffers[i] = b.contents[u.content].Page[:]
	}
	return t.memory.ReadPages(uint64(b.pages[run[0].page].Index)*stream.PageSize, buffers)
}

// ReadBytes returns the number of bytes that were read directly from guest memory.
func (t *Table) ReadBytes() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.read
}
