package audit

import (
	"cmp"
	"crypto/rand"
	"encoding/base32"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"bumpless/appliance/host/atomicfile"
)

// Bounds of a store. One record has 4 to 10 KB.
const (
	maxRecords = 2000
	maxStored  = 32 << 20 // bytes
	// maxFile bounds an envelope: base64 makes 4 bytes of 3, and certificates have 600.
	maxFile = 2*MaxBytes + maxSignatures*4096
)

// Store is a folder of envelopes, a file for each, in which nothing is changed. When it is
// full the oldest go. What cannot be read is set aside, in the folder "damaged".
type Store struct {
	dir   string
	mu    sync.Mutex
	known map[string]entry // by ID
	bytes int64
	// highest number of a chain that was ever seen here, damaged ones included: no number is
	// given twice.
	highest map[string]int
	damaged []string
}

type entry struct {
	Record
	digest string
	size   int64
}

const damagedDir = "damaged"

// Open a folder, which need not be there. The store can be used after an error too: it then
// holds what could be read.
func Open(dir string) (*Store, error) {
	s := &Store{dir: dir, known: map[string]entry{}, highest: map[string]int{}}
	if err := os.MkdirAll(filepath.Join(dir, damagedDir), 0o700); err != nil {
		return s, fmt.Errorf("make the folder for records: %w", err)
	}
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if !f.IsDir() {
			s.load(f.Name())
		}
	}
	aside, asideErr := os.ReadDir(filepath.Join(dir, damagedDir))
	for _, f := range aside {
		s.damaged = append(s.damaged, f.Name())
		s.count(strings.TrimSuffix(f.Name(), ".json"))
	}
	if err = errors.Join(err, asideErr); err != nil {
		return s, fmt.Errorf("read the folder of records: %w", err)
	}
	return s, nil
}

// Damaged names the files that were set aside.
func (s *Store) Damaged() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.damaged)
}

func (s *Store) count(id string) {
	if chain, n, ok := splitID(id); ok {
		s.highest[chain] = max(s.highest[chain], n)
	}
}

func (s *Store) load(name string) {
	id, isRecord := strings.CutSuffix(name, ".json")
	if !isRecord {
		_ = os.Remove(filepath.Join(s.dir, name)) // a write that was cut short
		return
	}
	e, size, err := s.read(id)
	var r Record
	if err == nil {
		r, err = e.Record()
	}
	if err != nil || r.ID != id {
		// It stays where it is when it cannot be moved, and is not read.
		_ = os.Rename(filepath.Join(s.dir, name), filepath.Join(s.dir, damagedDir, name))
		return
	}
	s.keep(r, e.Digest(), size)
}

func (s *Store) keep(r Record, digest string, size int64) {
	r.Steps, r.Measured, r.Figures = nil, nil, nil // the file has them
	s.known[r.ID] = entry{r, digest, size}
	s.bytes += size
	s.count(r.ID)
}

func (s *Store) path(id string) string { return filepath.Join(s.dir, id+".json") }

func (s *Store) read(id string) (e Envelope, size int64, err error) {
	f, err := os.Open(s.path(id))
	if err != nil {
		return e, 0, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err != nil {
		return e, 0, err
	}
	if len(b) > maxFile {
		return e, 0, fmt.Errorf("%s has more than %d bytes", f.Name(), maxFile)
	}
	return e, int64(len(b)), json.Unmarshal(b, &e)
}

// Get the envelope of a record.
func (s *Store) Get(id string) (Envelope, error) {
	if !ValidID(id) {
		return Envelope{}, fmt.Errorf("%.80q is not the name of a record", id)
	}
	e, _, err := s.read(id)
	if err != nil {
		return e, fmt.Errorf("read record %s: %w", id, err)
	}
	return e, nil
}

// List all records, oldest first, without their steps, measurements and figures.
func (s *Store) List() []Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.list()
}

func (s *Store) list() []Record {
	list := make([]Record, 0, len(s.known))
	for _, e := range s.known {
		list = append(list, e.Record)
	}
	slices.SortFunc(list, func(a, b Record) int {
		return cmp.Or(cmp.Compare(a.EndedMs, b.EndedMs), strings.Compare(a.Chain, b.Chain), cmp.Compare(a.Number, b.Number))
	})
	return list
}

// Of an event there is a record already.
func (s *Store) Of(event string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.known {
		if e.Event == event {
			return true
		}
	}
	return false
}

// Newest number of each chain that is here; with whole, the newest before the first hole.
func (s *Store) Newest(whole bool) map[string]int {
	newest := map[string]int{}
	for _, r := range s.List() {
		n, begun := newest[r.Chain]
		if !whole || !begun || r.Number == n+1 {
			newest[r.Chain] = max(n, r.Number)
		}
	}
	return newest
}

// After lists the names of records that are newer than those numbers, in the order in which
// they were written.
func (s *Store) After(numbers map[string]int) (ids []string) {
	for _, r := range s.List() {
		if r.Number > numbers[r.Chain] {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// Add an envelope, whose signatures the caller has looked at. One that is there already is
// not replaced; another content under its name is an error.
func (s *Store) Add(e Envelope) error {
	r, err := e.Record()
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if known, there := s.known[r.ID]; there {
		if known.digest != e.Digest() {
			return fmt.Errorf("record %s is there already, with another content: nothing is replaced", r.ID)
		}
		return nil
	}
	b, err := json.Marshal(e)
	if err != nil {
		return fmt.Errorf("write record %s: %w", r.ID, err)
	}
	if len(b) > maxFile {
		return fmt.Errorf("write record %s: %d bytes, at most %d", r.ID, len(b), maxFile)
	}
	if err := atomicfile.Write(s.path(r.ID), b, 0o644); err != nil {
		return fmt.Errorf("write record %s: %w", r.ID, err)
	}
	s.keep(r, e.Digest(), int64(len(b)))
	s.makeRoom()
	return nil
}

// makeRoom lets the oldest go, except for the newest of each chain: the next one names it.
func (s *Store) makeRoom() {
	if len(s.known) <= maxRecords && s.bytes <= maxStored {
		return
	}
	for _, r := range s.list() {
		if len(s.known) <= maxRecords && s.bytes <= maxStored {
			return
		}
		if r.Number == s.highest[r.Chain] || os.Remove(s.path(r.ID)) != nil {
			continue
		}
		s.bytes -= s.known[r.ID].size
		delete(s.known, r.ID)
	}
}

// next gives a host's next record its place: in the chain that it wrote to last, or in a new one.
func (s *Store) next(r *Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var last entry
	for _, e := range s.known {
		if e.Writer == r.Writer && (e.EndedMs > last.EndedMs || e.Chain == last.Chain && e.Number > last.Number) {
			last = e
		}
	}
	if r.Chain = last.Chain; r.Chain == "" {
		r.Chain = r.Writer + "-" + mark()
	}
	r.Previous, r.Number = "", s.highest[r.Chain]+1
	for _, e := range s.known {
		if e.Chain == r.Chain && e.Number == s.highest[r.Chain] {
			r.Previous = e.digest
		}
	}
	r.Version, r.ID = Version, idOf(r.Chain, r.Number)
}

// mark tells the chains of one host apart: one that lost its disk begins anew.
func mark() string {
	b := make([]byte, 3)
	rand.Read(b) // never fails, by its contract
	return strings.ToLower(base32.StdEncoding.EncodeToString(b)[:4])
}

// Write gives a record its name and its place in the host's chain, has it signed, and keeps it.
// sign returns the signatures that could be had; without any nothing is kept. One call at a time.
func (s *Store) Write(r Record, sign func(Envelope) []Signature) (Envelope, error) {
	s.next(&r)
	e, err := seal(r)
	if err != nil {
		return e, err
	}
	if e.Signatures = sign(e); len(e.Signatures) == 0 {
		return e, fmt.Errorf("write record %s: nobody has signed it", r.ID)
	}
	return e, s.Add(e)
}
