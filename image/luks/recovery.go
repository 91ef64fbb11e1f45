package luks

import (
	"crypto/rand"
	"strings"
)

// The length of a recovery key and of its groups, in characters. Each character encodes 5 bits.
const (
	recoveryLength = 32
	groupLength    = 4
)

// recoveryAlphabet omits characters that look alike in most fonts.
const recoveryAlphabet = "ABCDEFGHJKLMNPQRSTUVWXYZ23456789"

// NewRecoveryKey returns a key with 160 random bits, formatted for writing down, such as ABCD-EFGH-...
func NewRecoveryKey() string {
	random := make([]byte, recoveryLength)
	_, _ = rand.Read(random) // never fails
	var b strings.Builder
	for i, r := range random {
		if i > 0 && i%groupLength == 0 {
			b.WriteByte('-')
		}
		b.WriteByte(recoveryAlphabet[int(r)%len(recoveryAlphabet)])
	}
	return b.String()
}

// NormalizeRecoveryKey converts a key that a user has typed to the format of NewRecoveryKey. It ignores case, spaces
// and hyphens.
func NormalizeRecoveryKey(typed string) string {
	var b strings.Builder
	n := 0
	for _, c := range strings.ToUpper(typed) {
		if c == '-' || c == ' ' {
			continue
		}
		if n > 0 && n%groupLength == 0 {
			b.WriteByte('-')
		}
		b.WriteRune(c)
		n++
	}
	return b.String()
}
