package backup

import "testing"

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
