package send

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"bumpless/migrate/digest"
	"bumpless/migrate/link"
)

// AwaitSeed makes Arrive wait with each page until Seed has dealt with it. Call it before the first page arrives.
func (t *Table) AwaitSeed() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unsettled = t.pages.Pages()
}

// Seed processes the body of a SEED frame. A page that arrives with the reported content is not sent. A wrong report
// cannot corrupt the guest unnoticed, because the destination's digest covers what it has written.
func (t *Table) Seed(body []byte) error {
	s, err := link.ReadSeeded(body)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	all := uint64(t.pages.Pages())
	if next := all - uint64(t.unsettled); s.First() < next || s.End <= next || s.End > all {
		return fmt.Errorf("a SEED frame for the pages from %d up to %d, want pages from %d up to %d",
			s.First(), s.End, next, all)
	}
	for at, tags := int(s.First()), s.Tags; len(tags) > 0; at, tags = at+1, tags[link.TagSize:] {
		if is := digest.Tag(tags); is != (digest.Tag{}) {
			t.pages.Seed(at, is)
		}
	}
	t.unsettled = int(all - s.End)
	t.changed.Broadcast()
	return nil
}

// Pad fills all connections with PADDING frames, until it has written that many bytes or that much time has passed.
func (s *Sender) Pad(bytes int, limit time.Duration) error {
	f, end := link.Frame{Type: link.Padding, Body: make([]byte, 32<<10)}, time.Now().Add(limit)
	errs := make([]error, len(s.conns))
	var writing sync.WaitGroup
	for i, o := range s.conns {
		writing.Go(func() {
			for left := bytes / len(s.conns); left > 0 && errs[i] == nil && time.Now().Before(end); left -= len(f.Body) {
				errs[i] = o.write(f, link.WriteTimeout)
			}
		})
	}
	writing.Wait()
	if err := errors.Join(errs...); err != nil {
		return link.Broken(err)
	}
	return nil
}
