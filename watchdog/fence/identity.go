package fence

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// Identity identifies a server's hardware. The server reads the same values from its SMBIOS tables, so they show
// whether a BMC belongs to that server. A field is "" if it is unknown.
type Identity struct {
	UUID   string `json:"uuid,omitempty"` // in lower case, with hyphens
	Serial string `json:"serial,omitempty"`
}

// maxSerial is the length limit of a serial number in bytes.
const maxSerial = 64

// NewIdentity returns an Identity in canonical form. It drops a value that is malformed, or that is a placeholder which
// many machines share.
func NewIdentity(uuid, serial string) (id Identity) {
	if b := parseUUID(uuid); b != nil && !isPlaceholderUUID(b) {
		id.UUID = formatUUID(b)
	}
	if serial = printable(serial); len(serial) <= maxSerial && !isPlaceholderSerial(serial) {
		id.Serial = serial
	}
	return id
}

// Matches reports whether both identities describe the same machine. known is false if they have no field in common.
// One equal field is enough, because some BMCs report their own UUID or the serial number of another part.
func (a Identity) Matches(b Identity) (same, known bool) {
	if x, y := parseUUID(a.UUID), parseUUID(b.UUID); x != nil && y != nil {
		same, known = sameUUID(x, y), true
	}
	if a.Serial != "" && b.Serial != "" {
		same, known = same || strings.EqualFold(a.Serial, b.Serial), true
	}
	return same, known
}

// parseUUID returns the 16 bytes of a UUID, or nil if text is malformed.
func parseUUID(text string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(strings.TrimSpace(text), "-", ""))
	if err != nil || len(b) != 16 {
		return nil
	}
	return b
}

func formatUUID(b []byte) string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// swapSMBIOS converts between the layouts of RFC 4122 and of SMBIOS, whose first three fields are little-endian.
func swapSMBIOS(b []byte) []byte {
	return append([]byte{b[3], b[2], b[1], b[0], b[5], b[4], b[7], b[6]}, b[8:]...)
}

// sameUUID reports whether two UUIDs are equal in any of the layouts that BMCs use: SMBIOS, RFC 4122, and the reverse
// of RFC 4122, which IPMI 2.0 specifies in 20.8.
func sameUUID(a, b []byte) bool {
	for _, x := range [][]byte{a, swapSMBIOS(a)} {
		for _, y := range [][]byte{b, swapSMBIOS(b)} {
			reversed := slices.Clone(y)
			slices.Reverse(reversed)
			if slices.Equal(x, y) || slices.Equal(x, reversed) {
				return true
			}
		}
	}
	return false
}

// isPlaceholderUUID reports whether b repeats one byte, or is the default UUID of AMI's firmware.
func isPlaceholderUUID(b []byte) bool {
	return len(slices.Compact(slices.Clone(b))) == 1 || sameUUID(b, parseUUID("03000200-0400-0500-0006-000700080009"))
}

// isPlaceholderSerial reports whether serial is a text that vendors leave in an unset field, such as "Default string"
// or "0123456789".
func isPlaceholderSerial(serial string) bool {
	return !strings.ContainsAny(serial, "123456789") || strings.Contains("01234567890", serial) ||
		len(slices.Compact([]byte(serial))) == 1
}
