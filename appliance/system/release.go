package system

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// Facts of a release lie in its root file system, and are proved with it. A release
// that trusts other keys, or has a higher security level, brings them by an update.
const (
	keysFile     = "/usr/share/bumpless/update-keys"
	securityFile = "/usr/share/bumpless/security-level"
)

// trustedKeys of bundles: a public key a line, in base64.
func trustedKeys() (keys []ed25519.PublicKey, err error) {
	b, err := os.ReadFile(keysFile)
	if err != nil {
		return nil, err
	}
	for _, word := range strings.Fields(string(b)) {
		key, err := base64.StdEncoding.DecodeString(word)
		if err != nil || len(key) != ed25519.PublicKeySize {
			return nil, fmt.Errorf("%s: %.80q is no key", keysFile, word)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// securityLevel of this release.
func securityLevel() int {
	b, _ := os.ReadFile(securityFile)
	level, _ := strconv.Atoi(strings.TrimSpace(string(b))) // a release without one has 0
	return level
}
