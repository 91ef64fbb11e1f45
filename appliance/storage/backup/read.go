package backup

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"bumpless/appliance/host/sparse"

	"filippo.io/age"
)

// File is a file in a backup.
type File struct {
	Name  string `json:"name"` // a relative path
	Bytes int64  `json:"bytes"`
	// Chunks lists the chunks that are not all zeros, by ascending offset.
	Chunks []Chunk `json:"chunks"`
}

// Chunk is a part of a File.
type Chunk struct {
	Offset int64  `json:"offset"` // in bytes, a multiple of ChunkBytes
	Blob   string `json:"blob"`
	SHA256 string `json:"sha256"` // of the content
}

// Note appends a chunk to f without storing it, unless it has only zeros. It serves to compute a Digest.
func (f *File) Note(offset int64, chunk []byte) {
	if !sparse.IsZero(chunk) {
		f.Chunks = append(f.Chunks, Chunk{Offset: offset, SHA256: hash(chunk)})
	}
}

// Digest returns a hash that depends only on the file's content.
func (f File) Digest() string {
	b := fmt.Appendln(nil, f.Bytes)
	for _, c := range f.Chunks {
		b = fmt.Appendln(b, c.Offset, c.SHA256)
	}
	return hash(b)
}

func hash(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// readBlob returns the encrypted bytes of a blob, after it has checked them.
func (b *Backup) readBlob(name string, limit int64) ([]byte, error) {
	sealed, err := b.store.Read(blobFile(name), limit)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w: %s is missing", ErrDamaged, blobFile(name))
	case err == nil && hash(sealed) != name:
		return nil, fmt.Errorf("%w: %s is changed or truncated", ErrDamaged, blobFile(name))
	}
	return sealed, err
}

// Verify reads every blob and checks its hash, which needs no key. It calls checked for each blob that it has read,
// and continues after a damaged one. Later backups store the content of a damaged blob again. In a Mirror, it reads
// the files of every host that has the backup.
func (b *Backup) Verify(ctx context.Context, checked func(blob Blob, damaged bool)) error {
	var first error
	mirror, mirrored := b.store.(Mirror)
	if mirrored {
		mirror, first = mirror.having(b)
	}
	for _, blob := range b.Blobs {
		check := func(s Store) error {
			_, err := (&Backup{store: s}).readBlob(blob.Name, blob.Bytes)
			return err
		}
		var err error
		if mirrored {
			err = mirror.each(check)
		} else {
			err = check(b.store)
		}
		if err != nil && !errors.Is(err, ErrDamaged) || ctx.Err() != nil {
			return errors.Join(first, err, ctx.Err())
		}
		if err != nil {
			b.noteDamaged(blob.Name)
		}
		if checked(blob, err != nil); first == nil {
			first = err
		}
	}
	return first
}

// noteDamaged ignores an error, because a read-only Store gets no later backups.
func (b *Backup) noteDamaged(name string) { _ = b.store.Write("damaged/"+name, nil) }

// decrypt returns the content of a blob, which has at most limit bytes.
func (b *Backup) decrypt(key Key, name string, limit int64) ([]byte, error) {
	sealed, err := b.readBlob(name, limit+ChunkBytes) // incompressible content grows a little
	if errors.Is(err, ErrDamaged) {
		b.noteDamaged(name)
	}
	if err != nil {
		return nil, err
	}
	var r io.Reader = bytes.NewReader(sealed)
	if key.identities != nil {
		r, err = age.Decrypt(r, key.identities...)
	}
	if wrong := (*age.NoIdentityMatchError)(nil); errors.As(err, &wrong) {
		return nil, fmt.Errorf("backup %s is encrypted for another key: pass the file of the key that was in "+
			"backup.public_keys at that time", b.ID)
	}
	if err == nil {
		r, err = gzip.NewReader(r)
	}
	var content []byte
	if err == nil {
		content, err = io.ReadAll(io.LimitReader(r, limit+1))
	}
	if err == nil && int64(len(content)) > limit {
		err = fmt.Errorf("its content has more than %d bytes", limit)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %v", ErrDamaged, blobFile(name), err)
	}
	return content, nil
}

// Reader reads the files of a backup.
type Reader struct {
	Files []File

	backup *Backup
	key    Key
}

// Decrypt returns a Reader for the backup.
func (b *Backup) Decrypt(key Key) (*Reader, error) {
	text, err := b.decrypt(key, b.Files, maxListBytes)
	if err != nil {
		return nil, err
	}
	files, err := parseFiles(text)
	if err != nil {
		return nil, fmt.Errorf("%w: its list of files: %v", ErrDamaged, err)
	}
	return &Reader{files, b, key}, nil
}

func parseFiles(text []byte) (files []File, err error) {
	if err := json.Unmarshal(text, &files); err != nil {
		return nil, err
	}
	for i, f := range files {
		if !fs.ValidPath(f.Name) || f.Bytes < 0 {
			return nil, fmt.Errorf("file %d has an invalid name or size", i)
		}
		last := int64(-1)
		for j, c := range f.Chunks {
			if c.Offset <= last || c.Offset%ChunkBytes != 0 || c.Offset >= f.Bytes || !validHash.MatchString(c.Blob) {
				return nil, fmt.Errorf("chunk %d of file %d has an invalid offset or blob", j, i)
			}
			last = c.Offset
		}
	}
	return files, nil
}

// File returns the named file, and whether the backup has it.
func (r *Reader) File(name string) (File, bool) {
	for _, f := range r.Files {
		if f.Name == name {
			return f, true
		}
	}
	return File{}, false
}

// Read calls write for each stored chunk of f, after it has checked the chunk. The rest of the file is zeros.
func (r *Reader) Read(ctx context.Context, f File, write func(offset int64, chunk []byte) error) error {
	for _, c := range f.Chunks {
		if err := ctx.Err(); err != nil {
			return err
		}
		chunk, err := r.backup.decrypt(r.key, c.Blob, ChunkBytes)
		if err != nil {
			return err
		}
		if int64(len(chunk)) != min(ChunkBytes, f.Bytes-c.Offset) || hash(chunk) != c.SHA256 {
			return fmt.Errorf("%w: %s has other content at offset %d", ErrDamaged, f.Name, c.Offset)
		}
		if err := write(c.Offset, chunk); err != nil {
			return err
		}
	}
	return nil
}

// ReadAll returns the content of a file of at most 64 MiB.
func (r *Reader) ReadAll(ctx context.Context, name string) ([]byte, error) {
	f, ok := r.File(name)
	if !ok || f.Bytes > maxListBytes {
		return nil, fmt.Errorf("%w: its file %s is missing or too large", ErrDamaged, name)
	}
	content := make([]byte, f.Bytes)
	return content, r.Read(ctx, f, func(offset int64, chunk []byte) error {
		copy(content[offset:], chunk)
		return nil
	})
}
