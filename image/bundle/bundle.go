// Package bundle reads and writes the update files of an appliance. A bundle contains a kernel image, a root file
// system and a signed manifest that describes both.
//
//	8 bytes   "BUMPLESS"
//	4 bytes   format, 1                      (all numbers big-endian)
//	4 bytes   length of the manifest
//	N bytes   manifest, JSON
//	64 bytes  Ed25519 signature of everything before
//	          the files, in the same sequence as in the manifest, without gaps
//
// A host uses nothing from a bundle until the signature is verified. It writes nothing until every file matches the
// size and hash in the manifest.
package bundle

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"regexp"
)

const (
	magic     = "BUMPLESS"
	format    = 1
	headSize  = 16
	maxHeader = 64 << 10
	maxFile   = 1 << 30
)

// Hardware identifies the platform that this release's bundles are for.
const Hardware = "x86-64-uefi"

// Names of the files in a bundle.
const (
	Kernel = "kernel"
	Root   = "root"
)

// Manifest describes the version and the files of a bundle.
type Manifest struct {
	Version  string `json:"version"`
	Hardware string `json:"hardware"`
	// Security is the security level. It increases with each release that fixes a vulnerability. A host refuses a
	// bundle with a lower level than its own.
	Security int `json:"security"`
	// MinVersion is the oldest running version that can install this bundle, or "" for any version.
	MinVersion string `json:"min_version,omitempty"`
	Files      []File `json:"files"`
}

// File describes one file of a bundle. Size is in bytes, and SHA256 is in hexadecimal.
type File struct {
	Name   string `json:"name"`
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256"`

	at int64
}

var validVersion = regexp.MustCompile(`^[0-9A-Za-z][0-9A-Za-z.+-]{0,63}$`)

// check returns an error that names the first invalid field.
func (m Manifest) check() error {
	switch {
	case !validVersion.MatchString(m.Version):
		return fmt.Errorf("version %.80q: want 1 to 64 letters, digits, '.', '-' and '+'", m.Version)
	case m.Security < 0:
		return fmt.Errorf("security %d: want 0 or more", m.Security)
	case len(m.Files) != 2 || m.Files[0].Name != Kernel || m.Files[1].Name != Root:
		return fmt.Errorf("files: want %s and %s", Kernel, Root)
	}
	for _, f := range m.Files {
		if sum, err := hex.DecodeString(f.SHA256); err != nil || len(sum) != sha256.Size || f.Size < 1 ||
			f.Size > maxFile {
			return fmt.Errorf("files: %s: want 1 to %d bytes and their SHA-256", f.Name, maxFile)
		}
	}
	return nil
}

// Write writes a bundle signed with key. It computes the manifest's Files from kernel and root.
func Write(w io.Writer, m Manifest, kernel, root []byte, key ed25519.PrivateKey) error {
	m.Files = nil
	for _, f := range []struct {
		name string
		data []byte
	}{{Kernel, kernel}, {Root, root}} {
		sum := sha256.Sum256(f.data)
		m.Files = append(m.Files, File{Name: f.name, Size: int64(len(f.data)), SHA256: hex.EncodeToString(sum[:])})
	}
	if err := m.check(); err != nil {
		return fmt.Errorf("make a bundle: %w", err)
	}
	text, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("make a bundle: %w", err)
	}
	head := binary.BigEndian.AppendUint32([]byte(magic), format)
	head = append(binary.BigEndian.AppendUint32(head, uint32(len(text))), text...)
	head = append(head, ed25519.Sign(key, head)...)
	for _, part := range [][]byte{head, kernel, root} {
		if _, err := w.Write(part); err != nil {
			return fmt.Errorf("make a bundle: %w", err)
		}
	}
	return nil
}

// Bundle is an open bundle whose manifest has a valid signature.
type Bundle struct {
	Manifest Manifest
	// Header holds the verified bytes that precede the files. See Assemble.
	Header []byte
	file   io.ReaderAt
}

// Open reads the manifest and verifies that one of the trusted keys has signed it.
func Open(file io.ReaderAt, keys []ed25519.PublicKey) (*Bundle, error) {
	signed, signature, err := readSigned(file)
	if err != nil {
		return nil, fmt.Errorf("open the bundle: %w", err)
	}
	if !signedByAny(keys, signed, signature) {
		return nil, errors.New("open the bundle: it is not signed by a key that this host trusts")
	}
	b := &Bundle{Header: append(signed, signature...), file: file}
	if b.Manifest, err = parse(signed); err != nil {
		return nil, fmt.Errorf("open the bundle: %w", err)
	}
	at := int64(len(signed) + len(signature))
	for i := range b.Manifest.Files {
		b.Manifest.Files[i].at = at
		at += b.Manifest.Files[i].Size
	}
	return b, nil
}

// Peek reads the manifest without verifying the signature. Use the result only for display.
func Peek(file io.ReaderAt) (Manifest, error) {
	signed, _, err := readSigned(file)
	if err != nil {
		return Manifest{}, fmt.Errorf("read the bundle: %w", err)
	}
	m, err := parse(signed)
	if err != nil {
		return Manifest{}, fmt.Errorf("read the bundle: %w", err)
	}
	return m, nil
}

// readSigned returns everything before the signature, and the signature.
func readSigned(file io.ReaderAt) (signed, signature []byte, err error) {
	head := make([]byte, headSize)
	if _, err := file.ReadAt(head, 0); err != nil {
		return nil, nil, err
	}
	if string(head[:8]) != magic {
		return nil, nil, errors.New("the file is not a Bumpless update bundle")
	}
	if f := binary.BigEndian.Uint32(head[8:]); f != format {
		return nil, nil, fmt.Errorf("the bundle has format %d, but this release reads only format %d", f, format)
	}
	length := int64(binary.BigEndian.Uint32(head[12:]))
	if length > maxHeader {
		return nil, nil, fmt.Errorf("the manifest has %d bytes, at most %d are allowed", length, maxHeader)
	}
	b := make([]byte, headSize+length+ed25519.SignatureSize)
	_, err = file.ReadAt(b, 0)
	return b[:headSize+length], b[headSize+length:], err
}

func parse(signed []byte) (m Manifest, err error) {
	if err := json.Unmarshal(signed[headSize:], &m); err != nil {
		return m, fmt.Errorf("manifest: %w", err)
	}
	if err := m.check(); err != nil {
		return m, fmt.Errorf("manifest: %w", err)
	}
	return m, nil
}

func signedByAny(keys []ed25519.PublicKey, text, signature []byte) bool {
	for _, key := range keys {
		if len(key) == ed25519.PublicKeySize && ed25519.Verify(key, text, signature) {
			return true
		}
	}
	return false
}

// Verify reads every file and compares it with the manifest.
func (b *Bundle) Verify() error {
	for _, f := range b.Manifest.Files {
		if _, err := io.Copy(io.Discard, b.reader(f)); err != nil {
			return fmt.Errorf("verify the bundle: %w", err)
		}
	}
	return nil
}

func (b *Bundle) reader(f File) io.Reader {
	return &verifyingReader{in: io.NewSectionReader(b.file, f.at, f.Size), sum: sha256.New(), file: f}
}

// verifyingReader reads one file of a bundle. If the file does not match the manifest, it returns an error instead of
// io.EOF.
type verifyingReader struct {
	in   io.Reader
	sum  hash.Hash
	read int64
	file File
}

func (p *verifyingReader) Read(b []byte) (int, error) {
	n, err := p.in.Read(b)
	p.sum.Write(b[:n]) // documented never to fail
	p.read += int64(n)
	if err == io.EOF && (p.read != p.file.Size || hex.EncodeToString(p.sum.Sum(nil)) != p.file.SHA256) {
		return n, fmt.Errorf("%s is damaged or incomplete: fetch the bundle again", p.file.Name)
	}
	return n, err
}

// File returns a reader for the named file, and its size in bytes. The reader verifies the hash again, so the data is
// valid only if reading ends with io.EOF.
func (b *Bundle) File(name string) (io.Reader, int64) {
	for _, f := range b.Manifest.Files {
		if f.Name == name {
			return b.reader(f), f.Size
		}
	}
	return bytes.NewReader(nil), 0
}

// Host describes the running release of a host that is to install a bundle.
type Host struct {
	Version  string
	Security int
	// Downgrade allows an older version. It does not allow a lower security level.
	Downgrade bool
}

// Fits returns an error if the host must not install the bundle, because of its hardware, security level or version.
func (m Manifest) Fits(h Host) error {
	switch {
	case m.Hardware != Hardware:
		return fmt.Errorf("the bundle is for %.40q, this host is %s", m.Hardware, Hardware)
	case m.Security < h.Security:
		return fmt.Errorf("version %s has security level %d, but this host has level %d; "+
			"installing it would bring back fixed vulnerabilities", m.Version, m.Security, h.Security)
	case Older(m.Version, h.Version) && !h.Downgrade:
		return fmt.Errorf("version %s is older than the running version %s; repeat the command as a downgrade "+
			"if that is intended", m.Version, h.Version)
	case m.MinVersion != "" && Older(h.Version, m.MinVersion):
		return fmt.Errorf("version %s requires at least version %s, but this host runs %s; "+
			"install the required version first", m.Version, m.MinVersion, h.Version)
	}
	return nil
}
