package build

import (
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Files next to update.key, with one base64 public key per line. publicFile has the public half of update.key.
// trustedFile lists further keys that the next release is to trust.
const (
	publicFile  = "update.pub"
	trustedFile = "update-trusted"
)

// TrustedKeys returns the keys whose bundles a release accepts: its own signing key and the keys in update-trusted. To
// rotate keys, sign one release that trusts the new key with the old key. Then sign the next release with the new key
// and leave the old key out.
func TrustedKeys(dir string, own ed25519.PrivateKey) ([]ed25519.PublicKey, error) {
	keys := []ed25519.PublicKey{own.Public().(ed25519.PublicKey)}
	if err := os.WriteFile(filepath.Join(dir, publicFile), []byte(encodeKeys(keys)), 0o644); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, trustedFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return keys, nil
	}
	if err != nil {
		return nil, err
	}
	for i, word := range strings.Fields(string(b)) {
		key, err := base64.StdEncoding.DecodeString(word)
		if err != nil || len(key) != ed25519.PublicKeySize {
			return nil, fmt.Errorf("%s: key %d, %.80q, is invalid: want %d bytes in base64, as in %s",
				path, i+1, word, ed25519.PublicKeySize, publicFile)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// encodeKeys returns the public keys in base64, one on each line.
func encodeKeys(keys []ed25519.PublicKey) string {
	var b strings.Builder
	for _, key := range keys {
		b.WriteString(base64.StdEncoding.EncodeToString(key) + "\n")
	}
	return b.String()
}
