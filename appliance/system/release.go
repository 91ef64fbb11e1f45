package system

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// The trusted update keys and the security level are files in the root file system, so dm-verity protects them. Only an
// update can change them.
const (
	keysFile     = "/usr/share/bumpless/update-keys"
	securityFile = "/usr/share/bumpless/security-level"
)

// trustedKeys returns the public keys that may sign update bundles. The file has one base64 key per line.
func trustedKeys() (keys []ed25519.PublicKey, err error) {
	b, err := os.ReadFile(keysFile)
	if err != nil {
		return nil, err
	}
	for _, word := range strings.Fields(string(b)) {
		key, err := base64.StdEncoding.DecodeString(word)
		if err != nil || len(key) != ed25519.PublicKeySize {
			return nil, fmt.Errorf("%s: %.80q is not an Ed25519 public key", keysFile, word)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// securityLevel returns the security level of the running release, a number that prevents downgrades. Update bundles
// with a lower number are refused.
func securityLevel() int {
	b, _ := os.ReadFile(securityFile)
	level, _ := strconv.Atoi(strings.TrimSpace(string(b))) // a missing file means level 0
	return level
}
