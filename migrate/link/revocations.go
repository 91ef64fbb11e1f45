package link

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"
)

// Revocations is a certificate revocation list in a file (RFC 5280, section 5; PEM or DER). It is reloaded when the
// file changes. Its validity dates are ignored, as for certificates.
type Revocations struct {
	path      string
	authority []*x509.Certificate

	mu      sync.Mutex
	size    int64 // size of the file when it was last read
	changed time.Time
	serials map[string]bool
	err     error // error from the last attempt to read the file
}

// maxRevocations is the size limit of a CRL file in bytes, enough for about 20,000 certificates.
const maxRevocations = 1 << 20

// OpenRevocations reads the CRL at path, which a CA in the file ca must have signed. As long as path does not exist, no
// certificate is revoked.
func OpenRevocations(path, ca string) (*Revocations, error) {
	text, err := os.ReadFile(ca)
	if err != nil {
		return nil, fmt.Errorf("read the revoked certificates: %w", err)
	}
	r := &Revocations{path: path}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			r.authority = append(r.authority, c)
		}
	}
	return r, r.Refresh()
}

// Has reports whether the certificate with the given serial number (see Serial) is revoked. If the file cannot be read,
// the previous list stays in force.
func (r *Revocations) Has(serial string) bool {
	_ = r.Refresh() // the owner calls Refresh periodically and reports errors
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.serials[serial]
}

// Refresh reloads the file if it has changed. It returns an error as long as the file is unreadable or invalid.
func (r *Revocations) Refresh() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	info, err := os.Stat(r.path)
	if errors.Is(err, fs.ErrNotExist) {
		if r.err = nil; len(r.serials) > 0 { // deleting the file does not undo revocations
			r.err = fmt.Errorf("read the revoked certificates: %w; the previous list stays in force", err)
		}
		r.changed = time.Time{}
		return r.err
	}
	if err == nil && info.Size() == r.size && info.ModTime().Equal(r.changed) {
		return r.err
	}
	var serials map[string]bool
	if err == nil {
		r.size, r.changed = info.Size(), info.ModTime()
		serials, err = r.read(info.Size())
	}
	if r.err = nil; err != nil {
		r.err = fmt.Errorf("read the revoked certificates %s: %w", r.path, err)
		return r.err
	}
	r.serials = serials
	return nil
}

func (r *Revocations) read(size int64) (map[string]bool, error) {
	if size > maxRevocations {
		return nil, fmt.Errorf("the file has %d bytes, at most %d are allowed", size, maxRevocations)
	}
	b, err := os.ReadFile(r.path)
	if err != nil {
		return nil, err
	}
	list, err := ParseRevocations(b)
	if err != nil {
		return nil, err
	}
	err = errors.New("the list is not signed by the site's CA")
	for _, c := range r.authority {
		if bytes.Equal(c.RawSubject, list.RawIssuer) {
			err = list.CheckSignatureFrom(c)
		}
		if err == nil {
			break
		}
	}
	if err != nil {
		return nil, err
	}
	serials := map[string]bool{}
	for _, e := range list.RevokedCertificateEntries {
		serials[Serial(e.SerialNumber)] = true
	}
	return serials, nil
}

// ParseRevocations parses a CRL in PEM or DER. It does not verify the signature.
func ParseRevocations(b []byte) (*x509.RevocationList, error) {
	if block, _ := pem.Decode(b); block != nil {
		b = block.Bytes
	}
	return x509.ParseRevocationList(b)
}
