package backup

import (
	"errors"
	"net"
	"os"
	"strings"
	"testing"
)

func TestMirrorReadsTheSoundBlobAndSharesOnlyWhatAllHostsHave(t *testing.T) {
	m := Mirror{}
	defer m.Close()
	for _, host := range []string{"a", "b"} {
		s, err := OpenDir(t.TempDir())
		must(t, err)
		m[host] = s
	}
	name := blobFile(hash([]byte("good")))
	check := func(when string, size int64) {
		t.Helper()
		sizes, err := dataFiles(m)
		must(t, err)
		if got, err := m.Read(name, 4); string(got) != "good" || sizes[name] != size {
			t.Errorf("%s: Read() = %q, %v, with the size %d; want good and %d", when, got, err, sizes[name], size)
		}
	}
	must(t, m.Write(name, []byte("good")))
	must(t, m["a"].Write(name, []byte("evil")))
	check("damaged on one host", 4)
	must(t, m["a"].Remove(name))
	check("missing on one host", -1)
	must(t, m.Remove(name))

	must(t, m["a"].Write(indexFile("1-20260101T000000Z"), nil))
	must(t, m["b"].Write(indexFile("1-20260202T000000Z"), nil))
	if id, err := Resolve(m, "1"); err == nil {
		t.Errorf("Resolve() = %s for the number of two backups; want an error", id)
	}
}

// mirroredBackup returns a backup that the hosts a and b have, and that host c has missed.
func mirroredBackup(t *testing.T) (Mirror, *Backup) {
	s := newSite(t)
	m := Mirror{"a": s.store, "b": newSite(t).store}
	s.store = m
	b, _ := s.write([]byte("data"), 0)
	m["c"] = newSite(t).store
	return m, b
}

func TestMirrorReadsTheSoundIndex(t *testing.T) {
	m, b := mirroredBackup(t)
	must(t, m["a"].Write(indexFile(b.ID), []byte("{")))
	if _, err := Open(m, b.ID); err != nil {
		t.Errorf("Open() = %v; want the index of host b", err)
	}
}

func TestMirrorIsVerifiedOnEveryHost(t *testing.T) {
	for _, host := range []string{"a", "b"} {
		for _, part := range []string{"blob", "index"} {
			m, b := mirroredBackup(t)
			must(t, b.Verify(t.Context(), func(Blob, bool) {}))
			must(t, m[host].Write(map[string]string{"blob": blobFile(b.Files), "index": indexFile(b.ID)}[part], nil))
			err := b.Verify(t.Context(), func(Blob, bool) {})
			if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "host "+host) {
				t.Errorf("Verify() = %v; want the damaged %s on host %s", err, part, host)
			}
		}
	}
}

func TestServedStoreStatesWhyItHasNoRoom(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	must(t, err)
	defer root.Close()
	client, server := net.Pipe()
	const reason = "there is no room"
	go Serve(server, root, func() error { return errors.New(reason) })
	s, err := Connect(t.Context(), client)
	must(t, err)
	defer s.Close()
	if err := s.Write(blobFile(hash(nil)), nil); err == nil || err.Error() != "write the backup: "+reason {
		t.Errorf("Write() = %v; want only the reason %q", err, reason)
	}
}
