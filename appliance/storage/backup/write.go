package backup

import (
	"bytes"
	"compress/gzip"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"bumpless/appliance/evidence"
	"bumpless/appliance/host/sparse"
)

// Writer adds one backup to a Store. It holds the Store's lock until Close.
type Writer struct {
	// NewBytes is the size of the blobs that the Writer has added.
	NewBytes int64

	store      Store
	trust      Trust
	recipients []age.Recipient
	hashKey    []byte
	lock       *lock
	index      Index
	files      []File
	known      map[string]Blob // the blobs that may be shared, by content
	blobs      map[string]Blob // the same blobs, by name
}

// Begin starts a backup that is encrypted for the public keys. host names the caller in the lock.
func Begin(s Store, t Trust, host string, public []string) (*Writer, error) {
	recipients, err := parseRecipients(public)
	if err != nil {
		return nil, err
	}
	w, err := BeginLocal(s, t, host)
	if err == nil {
		w.recipients, w.hashKey = recipients, []byte(strings.Join(slices.Sorted(slices.Values(public)), " "))
	}
	return w, err
}

// BeginLocal is like Begin, for a backup that is not encrypted.
func BeginLocal(s Store, t Trust, host string) (_ *Writer, err error) {
	w := &Writer{store: s, trust: t, known: map[string]Blob{}, blobs: map[string]Blob{}}
	if w.lock, err = takeLock(s, t.Site+" "+host); err != nil {
		return nil, err
	}
	if err := w.readIndexes(); err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

// readIndexes chooses the backup's ID, and finds the blobs that it may share: those that a backup of the site lists,
// and that are not known to be damaged.
func (w *Writer) readIndexes() error {
	ids, err := IDs(w.store)
	if err != nil {
		return err
	}
	now, next := time.Now(), 1
	if len(ids) > 0 {
		next = number(ids[0]) + 1
	}
	w.index = Index{Version: Version, Site: w.trust.Site, AtMs: now.UnixMilli()}
	w.index.ID = fmt.Sprintf("%d-%s", next, now.UTC().Format("20060102T150405Z"))
	sizes, err := dataFiles(w.store)
	if err != nil {
		return err
	}
	damaged, err := w.store.List("damaged")
	if err != nil {
		return err
	}
	for _, f := range damaged {
		delete(sizes, blobFile(f.Name()))
	}
	for _, id := range ids {
		b, err := Open(w.store, id)
		if err != nil || w.trust.Check(b) != nil {
			continue // the chunks are stored again
		}
		for _, blob := range b.Blobs {
			if sizes[blobFile(blob.Name)] == blob.Bytes {
				w.known[blob.Content], w.blobs[blob.Name] = blob, blob
			}
		}
	}
	return nil
}

// dataFiles returns the size of each file below the directory data.
func dataFiles(s Store) (map[string]int64, error) {
	sizes := map[string]int64{}
	for _, digit := range "0123456789abcdef" {
		dir := "data/" + string(digit)
		files, err := s.List(dir)
		if err != nil {
			return nil, err
		}
		for _, f := range files {
			sizes[dir+"/"+f.Name()] = f.Size()
		}
	}
	return sizes, nil
}

// Put stores a chunk of f, and appends it to f.Chunks. The file belongs to the backup only after Add.
func (w *Writer) Put(f *File, offset int64, chunk []byte) error {
	if sparse.IsZero(chunk) {
		return nil
	}
	sum := hash(chunk)
	blob, err := w.putBlob(sum, chunk)
	if err == nil {
		f.Chunks = append(f.Chunks, Chunk{Offset: offset, Blob: blob.Name, SHA256: sum})
	}
	return err
}

func (w *Writer) putBlob(sum string, content []byte) (Blob, error) {
	if err := w.lock.renew(); err != nil {
		return Blob{}, err
	}
	mac := hmac.New(sha256.New, w.hashKey)
	mac.Write([]byte(sum))
	id := hex.EncodeToString(mac.Sum(nil)[:16])
	if blob, known := w.known[id]; known {
		return blob, nil
	}
	sealed, err := w.seal(content)
	if err != nil {
		return Blob{}, err
	}
	blob := Blob{Name: hash(sealed), Bytes: int64(len(sealed)), Content: id}
	if err := w.store.Write(blobFile(blob.Name), sealed); err != nil {
		return Blob{}, err
	}
	w.known[id], w.blobs[blob.Name] = blob, blob
	w.NewBytes += blob.Bytes
	return blob, nil
}

// seal compresses content, and encrypts it unless the backup is local.
func (w *Writer) seal(content []byte) ([]byte, error) {
	var packed, sealed bytes.Buffer
	compress, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed) // the level is valid
	_, err := compress.Write(content)
	if err := errors.Join(err, compress.Close()); err != nil || w.recipients == nil {
		return packed.Bytes(), err
	}
	encrypt, err := age.Encrypt(&sealed, w.recipients...)
	if err != nil {
		return nil, err
	}
	_, err = packed.WriteTo(encrypt)
	err = errors.Join(err, encrypt.Close())
	return sealed.Bytes(), err
}

// Add adds files whose chunks Put has stored.
func (w *Writer) Add(files ...File) { w.files = append(w.files, files...) }

// AddBytes adds a file with the given content.
func (w *Writer) AddBytes(name string, content []byte) error {
	f := File{Name: name, Bytes: int64(len(content))}
	for at := 0; at < len(content); at += ChunkBytes {
		if err := w.Put(&f, int64(at), content[at:min(at+ChunkBytes, len(content))]); err != nil {
			return err
		}
	}
	w.Add(f)
	return nil
}

// Commit completes the backup. It checks that the Store has every blob, and then writes the signed index. guests and
// lacks are as in Index.
func (w *Writer) Commit(signer *evidence.Signer, guests, lacks []string) (*Backup, error) {
	list, err := json.Marshal(w.files)
	if err != nil {
		return nil, err
	}
	if len(list) > maxListBytes {
		return nil, errors.New("the site has more than 1 TiB of data: list large guests in backup.exclude")
	}
	if _, err := parseFiles(list); err != nil {
		return nil, err
	}
	files, err := w.putBlob(hash(list), list)
	if err != nil {
		return nil, err
	}
	b := &Backup{Index: w.index, store: w.store}
	b.Guests, b.Lacks, b.Files, b.Blobs = guests, lacks, files.Name, []Blob{files}
	for _, f := range w.files {
		for _, c := range f.Chunks {
			b.Blobs = append(b.Blobs, w.blobs[c.Blob])
		}
	}
	slices.SortFunc(b.Blobs, func(a, b Blob) int { return strings.Compare(a.Name, b.Name) })
	b.Blobs = slices.Compact(b.Blobs)
	sizes, err := dataFiles(w.store)
	if err != nil {
		return nil, err
	}
	for _, blob := range b.Blobs {
		if sizes[blobFile(blob.Name)] != blob.Bytes {
			return nil, fmt.Errorf("%s was deleted or truncated during the backup", blobFile(blob.Name))
		}
	}
	return b, b.writeIndex(signer)
}

func (b *Backup) writeIndex(signer *evidence.Signer) error {
	payload, err := json.Marshal(b.Index)
	if err != nil {
		return err
	}
	b.Envelope = evidence.Envelope{PayloadType: payloadType, Payload: payload}
	signature, err := signer.Sign(b.Envelope)
	if err != nil {
		return err
	}
	b.Envelope.Signatures = []evidence.Signature{signature}
	text, err := json.Marshal(b.Envelope)
	if err != nil {
		return err
	}
	return b.store.Write(indexFile(b.ID), text)
}

// Prune deletes the site's old backups, and then the blobs that no backup lists. It keeps the newest keep complete
// backups and the newest keep incomplete ones, so that failures never displace a complete backup. If keep is 0, it
// keeps all. It returns the IDs of the deleted backups.
func (w *Writer) Prune(keep int) (deleted []string, err error) {
	ids, err := IDs(w.store)
	if err != nil {
		return nil, err
	}
	unused, err := dataFiles(w.store)
	if err != nil {
		return nil, err
	}
	var old []string
	count := map[bool]int{} // by completeness
	for _, id := range ids {
		b, err := Open(w.store, id)
		if err != nil {
			return nil, fmt.Errorf("%w: restore that file, or run `bumpless backup delete`", err)
		}
		if complete := len(b.Lacks) == 0; w.trust.Check(b) == nil {
			if count[complete]++; keep > 0 && count[complete] > keep {
				old = append(old, id)
				continue
			}
		}
		for _, blob := range b.Blobs {
			delete(unused, blobFile(blob.Name))
		}
	}
	for _, id := range old {
		if err := w.store.Remove(indexFile(id)); err != nil {
			return deleted, err
		}
		deleted = append(deleted, id)
	}
	for file := range unused {
		if !validHash.MatchString(strings.TrimSuffix(file[len("data/x/"):], partial)) {
			continue
		}
		if err := errors.Join(w.lock.renew(), w.store.Remove(file)); err != nil {
			return deleted, err
		}
	}
	return deleted, nil
}

// Close releases the lock.
func (w *Writer) Close() { w.lock.release() }

// Delete deletes the index of a backup. Sweep then frees its space.
func Delete(s Store, id string) error { return s.Remove(indexFile(id)) }

// Sweep deletes the blobs that no backup lists. host names the caller in the lock.
func Sweep(s Store, t Trust, host string) (err error) {
	w := &Writer{store: s, trust: t}
	if w.lock, err = takeLock(s, t.Site+" "+host); err != nil {
		return err
	}
	defer w.Close()
	_, err = w.Prune(0)
	return err
}
