package backup

import (
	"cmp"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"bumpless/appliance/evidence"
	"bumpless/appliance/host/sparse"
	"bumpless/migrate/link"
)

// Version is the version of the format.
const Version = 1

// ChunkBytes is the size of a chunk. Only the last chunk of a file is smaller.
const ChunkBytes = sparse.ChunkBytes

const (
	payloadType = "application/vnd.bumpless.backup+json"
	// maxListBytes limits an index and a list of files. It suffices for 1 TiB of data.
	maxListBytes = 64 << 20
)

// Index is the part of a backup that is not encrypted.
type Index struct {
	Version int `json:"version"`
	// ID is the backup's number in its Store and its time, such as 12-20260131T020000Z. The numbers sort the backups,
	// because a clock may be wrong.
	ID   string `json:"id"`
	Site string `json:"site"`
	AtMs int64  `json:"at_ms"` // start of the backup, since 1970
	// Guests lists the guests that the backup contains. Lacks lists those that could not be read.
	Guests []string `json:"guests"`
	Lacks  []string `json:"lacks,omitempty"`
	// Files is the name of the blob that lists the files, as []File.
	Files string `json:"files"`
	Blobs []Blob `json:"blobs"`
}

// Blob describes a stored blob.
type Blob struct {
	Name  string `json:"name"`
	Bytes int64  `json:"bytes"`
	// Content identifies the chunk. It is a keyed hash, so the owner of the Store cannot test for known content.
	Content string `json:"content"`
}

// Complete returns an error if the backup lacks a guest.
func (x Index) Complete() error {
	if len(x.Lacks) == 0 {
		return nil
	}
	return fmt.Errorf("backup %s lacks guest %s", x.ID, strings.Join(x.Lacks, " and guest "))
}

// Bytes returns the size of the backup's blobs, including those that it shares with other backups.
func (x Index) Bytes() (n int64) {
	for _, b := range x.Blobs {
		n += b.Bytes
	}
	return n
}

var (
	validID   = regexp.MustCompile(`^([1-9][0-9]{0,8})-[0-9]{8}T[0-9]{6}Z$`)
	validHash = regexp.MustCompile(`^[0-9a-f]{64}$`)
)

// number returns the number in a backup's ID, or 0 if the ID is invalid.
func number(id string) (n int) {
	if m := validID.FindStringSubmatch(id); m != nil {
		n, _ = strconv.Atoi(m[1]) // the pattern allows only digits
	}
	return n
}

func indexFile(id string) string  { return "backups/" + id + ".json" }
func blobFile(name string) string { return "data/" + name[:1] + "/" + name }

// Backup is a backup in a Store.
type Backup struct {
	Index
	// Envelope is the signed form of the Index.
	Envelope evidence.Envelope

	store Store
}

// IDs returns the IDs of the backups in s, newest first.
func IDs(s Store) (ids []string, err error) {
	files, err := s.List("backups")
	for _, f := range files {
		if id, is := strings.CutSuffix(f.Name(), ".json"); is && number(id) > 0 {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(a, b string) int { return cmp.Or(number(b)-number(a), strings.Compare(b, a)) })
	return ids, err
}

// Open reads the index of a backup. It does not check the signature; see Trust.Check.
func Open(s Store, id string) (*Backup, error) {
	text, err := s.Read(indexFile(id), 2*maxListBytes)
	if err != nil {
		return nil, err
	}
	b, err := parseIndex(id, text)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %v", ErrDamaged, indexFile(id), err)
	}
	b.store = s
	return b, nil
}

func parseIndex(id string, text []byte) (*Backup, error) {
	b := &Backup{}
	if err := json.Unmarshal(text, &b.Envelope); err != nil {
		return nil, err
	}
	if b.Envelope.PayloadType != payloadType || len(b.Envelope.Signatures) != 1 {
		return nil, errors.New("want the index of a backup, with one signature")
	}
	if err := json.Unmarshal(b.Envelope.Payload, &b.Index); err != nil {
		return nil, err
	}
	switch {
	case b.Version != Version:
		return nil, fmt.Errorf("version %d, but this release reads version %d", b.Version, Version)
	case b.ID != id:
		return nil, fmt.Errorf("the file contains backup %.80q", b.ID)
	case !slices.ContainsFunc(b.Blobs, func(blob Blob) bool { return blob.Name == b.Files }):
		return nil, errors.New("the list of files is not among the blobs")
	}
	for i, blob := range b.Blobs {
		if !validHash.MatchString(blob.Name) || blob.Bytes < 1 || blob.Bytes > maxListBytes {
			return nil, fmt.Errorf("blobs[%d] has an invalid name or size", i)
		}
	}
	return b, nil
}

// Trust decides which backups are a site's own. Encryption does not show that, because the keys for it are public.
type Trust struct {
	Site      string // "" accepts every site
	Authority *x509.CertPool
	// Revoked identifies the signatures of revoked certificates. It may be nil.
	Revoked evidence.Voids
}

// Check returns an error unless a host of the site has signed the backup.
func (t Trust) Check(b *Backup) error {
	if t.Site != "" && b.Site != t.Site {
		return fmt.Errorf("backup %s belongs to site %.80q, not to %s", b.ID, b.Site, t.Site)
	}
	hosts, err := b.Envelope.Signers(t.Authority)
	if err != nil {
		return fmt.Errorf("backup %s is changed, or is signed under another CA (see --signed-by): %w", b.ID, err)
	}
	c, err := x509.ParseCertificate(b.Envelope.Signatures[0].Certificate)
	if err == nil && t.Revoked != nil && t.Revoked(link.SerialOf(c), b.AtMs) {
		return fmt.Errorf("backup %s is signed with a revoked certificate of host %s: "+
			"if it is not forged, pass the CA's certificate with --signed-by", b.ID, hosts[0])
	}
	return err
}

// Summary describes a backup in a list. If the backup is unusable, only ID, Hosts and Problem are set.
type Summary struct {
	ID      string
	AtMs    int64
	Guests  []string // never nil
	Lacks   []string
	Hosts   []string // the hosts of a Mirror that have it
	Bytes   int64
	Problem string
}

// List describes the backups in s, oldest first.
func List(s Store, t Trust) (list []Summary, _ error) {
	hosts := map[string][]string{} // by ID
	mirror, _ := s.(Mirror)
	for _, host := range mirror.Hosts() {
		ids, _ := IDs(mirror[host]) // the list of all IDs reports the error
		for _, id := range ids {
			hosts[id] = append(hosts[id], host)
		}
	}
	ids, err := IDs(s)
	for _, id := range slices.Backward(ids) {
		line := Summary{ID: id, Guests: []string{}, Hosts: hosts[id]}
		b, err := Open(s, id)
		if err == nil {
			err = t.Check(b)
		}
		if err != nil {
			line.Problem = err.Error()
		} else {
			line.AtMs, line.Guests, line.Lacks, line.Bytes = b.AtMs, append(line.Guests, b.Guests...), b.Lacks, b.Bytes()
		}
		list = append(list, line)
	}
	return list, err
}

// ErrNotFound is wrapped by the errors of Find and Resolve if no backup fits.
var ErrNotFound = errors.New("there is no")

// Resolve returns the ID of the backup with the given ID or number. Two backups have the same number if the hosts of a
// Mirror have written them without each other.
func Resolve(s Store, id string) (string, error) {
	ids, err := IDs(s)
	if err != nil {
		return "", err
	}
	ids = slices.DeleteFunc(ids, func(one string) bool { return id != one && id != strconv.Itoa(number(one)) })
	switch len(ids) {
	case 0:
		return "", fmt.Errorf("%w backup %.80q: see `bumpless backup list`", ErrNotFound, id)
	case 1:
		return ids[0], nil
	}
	return "", fmt.Errorf("%w single backup %s: want %s", ErrNotFound, id, strings.Join(ids, " or "))
}

// Find returns the backup with the given ID or number. If id is "", it returns the newest backup of the site that
// lacks no guest; if guest is set, the newest that contains that guest. Find never passes over a damaged backup.
func Find(s Store, t Trust, id, guest string) (*Backup, error) {
	ids, err := IDs(s)
	if id != "" {
		id, err = Resolve(s, id)
		ids = []string{id}
	}
	if err != nil {
		return nil, err
	}
	for _, one := range ids {
		b, err := Open(s, one)
		if err != nil {
			return nil, err
		}
		fits := guest == "" && len(b.Lacks) == 0 || slices.Contains(b.Guests, guest)
		if id != "" || fits && (t.Site == "" || b.Site == t.Site) {
			return b, t.Check(b)
		}
	}
	what := "complete backup of the site"
	if guest != "" {
		what = fmt.Sprintf("backup of guest %.80q", guest)
	}
	return nil, fmt.Errorf("%w %s: see `bumpless backup list`", ErrNotFound, what)
}
