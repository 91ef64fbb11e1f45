package evidence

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

// The size limits of a store. A typical record is 4 to 10 KB.
const (
	maxRecords = 2000
	maxStored  = 32 << 20 // bytes
	// maxFile limits the size of an envelope file. Base64 turns 3 bytes into 4, and a certificate is 600 bytes.
	maxFile = 2*MaxBytes + maxSignatures*4096
)

// Store is an append-only directory with one file for each envelope. When it is full, the oldest records are deleted.
// Unreadable files are moved to the subdirectory "damaged".
type Store struct {
	dir   string
	mu    sync.Mutex
	known map[string]entry // by ID
	bytes int64
	// highest is the highest record number seen in each hash chain of records. Damaged files count too, so that no
	// number is reused.
	highest map[string]int
	damaged []string
	follow  func(Record) // may be nil
}

type entry struct {
	Record
	digest string
	size   int64
}

const damagedDir = "damaged"

// Open loads the store in dir and creates the directory if necessary. The returned store is usable even after an
// error, and then contains the records that could be read.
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
		s.noteNumber(strings.TrimSuffix(f.Name(), ".json"))
	}
	if err = errors.Join(err, asideErr); err != nil {
		return s, fmt.Errorf("read the folder of records: %w", err)
	}
	return s, nil
}

// Damaged returns the names of the files in the subdirectory "damaged".
func (s *Store) Damaged() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.damaged)
}

func (s *Store) noteNumber(id string) {
	if chain, n, ok := splitID(id); ok {
		s.highest[chain] = max(s.highest[chain], n)
	}
}

func (s *Store) load(name string) {
	id, isRecord := strings.CutSuffix(name, ".json")
	if !isRecord {
		_ = os.Remove(filepath.Join(s.dir, name)) // left over from an interrupted write
		return
	}
	e, size, err := s.read(id)
	var r Record
	if err == nil {
		r, err = e.Record()
	}
	if err != nil || r.ID != id {
		// If the rename fails, the file stays in place and is ignored.
		_ = os.Rename(filepath.Join(s.dir, name), filepath.Join(s.dir, damagedDir, name))
		return
	}
	s.index(r, e.Digest(), size)
}

func (s *Store) index(r Record, digest string, size int64) {
	r.Steps, r.Measured, r.Stops, r.Figures, r.Acceptance = nil, nil, nil, nil, nil // kept only on disk, to save memory
	s.known[r.ID] = entry{r, digest, size}
	s.bytes += size
	s.noteNumber(r.ID)
	if s.follow != nil {
		s.follow(r)
	}
}

// Follow calls f for each record that List returns now, and then for each record that is added. f must not use the
// store.
func (s *Store) Follow(f func(Record)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.list() {
		f(r)
	}
	s.follow = f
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

// Get returns the envelope of the record with the given ID.
func (s *Store) Get(id string) (Envelope, error) {
	if !ValidID(id) {
		return Envelope{}, fmt.Errorf("%.80q is not a valid record ID", id)
	}
	e, _, err := s.read(id)
	if err != nil {
		return e, fmt.Errorf("read record %s: %w", id, err)
	}
	return e, nil
}

// List returns all records, oldest first, without their steps, measurements and figures.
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
		return cmp.Or(cmp.Compare(a.EndedMs, b.EndedMs), strings.Compare(a.Chain, b.Chain),
			cmp.Compare(a.Number, b.Number))
	})
	return list
}

// HasEvent reports whether the store has a record of the given cluster event.
func (s *Store) HasEvent(event string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.known {
		if e.Event == event {
			return true
		}
	}
	return false
}

// Newest returns the highest record number in each hash chain of records. If contiguous is set, it returns the
// last number before the first missing record instead. Records missing at the start of a chain count as missing too,
// unless the store is so full that it may have deleted them.
func (s *Store) Newest(contiguous bool) map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	full := len(s.known) > maxRecords/2 || s.bytes > maxStored/2
	newest := map[string]int{}
	for _, r := range s.list() {
		n, begun := newest[r.Chain]
		if !contiguous || full && !begun || r.Number == n+1 {
			newest[r.Chain] = max(n, r.Number)
		}
	}
	return newest
}

// LacksPrevious reports whether the record before r in its chain is missing from the store.
func (s *Store) LacksPrevious(r Record) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, known := s.known[idOf(r.Chain, r.Number-1)]
	return r.Number > 1 && !known
}

// After returns the IDs of the records whose number is higher than the number given for their hash chain, oldest
// first.
func (s *Store) After(numbers map[string]int) (ids []string) {
	for _, r := range s.List() {
		if r.Number > numbers[r.Chain] {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// Add stores an envelope. The caller must have verified its signatures. Adding the same record again does nothing.
// Adding different content under an existing ID is an error.
func (s *Store) Add(e Envelope) error {
	r, err := e.Record()
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if known, there := s.known[r.ID]; there {
		if known.digest != e.Digest() {
			return fmt.Errorf("record %s already exists with different content; the stored record was kept", r.ID)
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
	s.index(r, e.Digest(), int64(len(b)))
	s.evictOldest()
	return nil
}

// evictOldest deletes the oldest records until the store is within its limits. It keeps the newest record of each
// chain, because the next record needs its digest.
func (s *Store) evictOldest() {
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

// next gives record r the next ID in the writing host's most recent hash chain, and links r to the previous record. It
// starts a new chain if the host has none. It also does so after a restore of the site, because the restored chains
// lack the records that were written after the backup, and their IDs must not be used again.
func (s *Store) next(r *Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var last entry
	var restoredMs int64
	for _, e := range s.known {
		if e.Kind == SiteRestore {
			restoredMs = max(restoredMs, e.EndedMs)
		}
		if e.Writer == r.Writer && (e.EndedMs > last.EndedMs || e.Chain == last.Chain && e.Number > last.Number) {
			last = e
		}
	}
	if r.Chain = last.Chain; r.Chain == "" || r.Kind == SiteRestore || last.EndedMs < restoredMs {
		r.Chain = r.Writer + "-" + chainSuffix()
	}
	r.Previous, r.Number = "", s.highest[r.Chain]+1
	for _, e := range s.known {
		if e.Chain == r.Chain && e.Number == s.highest[r.Chain] {
			r.Previous = e.digest
		}
	}
	r.Version, r.ID = Version, idOf(r.Chain, r.Number)
}

// chainSuffix returns a random suffix for a chain name. A host that has lost its disk starts a new chain with a new
// suffix.
func chainSuffix() string {
	b := make([]byte, 3)
	rand.Read(b) // documented never to fail
	return strings.ToLower(base32.StdEncoding.EncodeToString(b)[:4])
}

// Write appends r to its writer's chain, calls sign to collect the available signatures, and stores the envelope.
// It fails if sign returns no signature. Calls must not overlap.
func (s *Store) Write(r Record, sign func(Envelope) []Signature) (Envelope, error) {
	s.next(&r)
	e, err := seal(r)
	if err != nil {
		return e, err
	}
	if e.Signatures = sign(e); len(e.Signatures) == 0 {
		return e, fmt.Errorf("write record %s: no host has signed it", r.ID)
	}
	return e, s.Add(e)
}
