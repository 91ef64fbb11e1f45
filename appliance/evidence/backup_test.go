package evidence

import "testing"

func TestRestoredChainsAreNotContinued(t *testing.T) {
	s, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range []struct {
		writer string
		kind   Kind
		number int
	}{
		{"host-a", Backup, 1}, {"host-b", Backup, 1}, {"host-a", Restore, 2},
		{"host-a", SiteRestore, 1}, {"host-b", Backup, 1}, {"host-a", Backup, 2}, {"host-b", Backup, 2},
	} {
		draft := Record{Writer: c.writer, Kind: c.kind, EndedMs: int64(i + 1)}
		e, err := s.Write(draft, func(Envelope) []Signature { return []Signature{{}} })
		if r, _ := e.Record(); err != nil || r.Number != c.number {
			t.Errorf("record %d: Write() = %s, %v; want number %d", i, r.ID, err, c.number)
		}
	}
}
