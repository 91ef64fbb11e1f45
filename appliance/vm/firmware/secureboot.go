package firmware

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
)

// OVMF keeps its variables in a firmware volume (UEFI Platform Initialization 1.8, volume 3, 3.2.1). After the volume's
// header comes the header of the variable store, and then one record for each version of each variable, aligned to 4
// bytes. A record has a header, the name in UTF-16, and the value. Free space has all bits set.
const (
	volumeLengthAt = 48 // offset of the length of the volume's header (16 bits)
	storeSizeAt    = 16 // offset of the store's size in its header (32 bits)
	storeHeader    = 28

	recordStart  = 0x55aa
	stateAt      = 2
	attributesAt = 4
	nameSizeAt   = 36
	valueSizeAt  = 40
	vendorAt     = 44
	recordHeader = 60

	stateAdded    = 0x3f
	stateReplaced = 0x3e // valid unless a record with stateAdded follows
	stateDeleted  = 0x3c

	// authenticated has the attribute bits of variables whose changes must be signed (UEFI 2.10, 8.2.1).
	authenticated = 0x30
)

// platformKey is the vendor and the name of the variable PK. Without it, the firmware boots unsigned code (UEFI 2.10,
// 32.3).
const platformKey = "\x61\xdf\xe4\x8b\xca\x93\xd2\x11\xaa\x0d\x00\xe0\x98\x03\x2b\x8c" + "P\x00K\x00\x00\x00"

// record is one variable in a store, with its header.
type record []byte

// id returns the variable's vendor and name.
func (r record) id() string {
	return string(r[vendorAt : recordHeader+binary.LittleEndian.Uint32(r[nameSizeAt:])])
}

// parseStore returns the valid variables in the content of a variables file, and the offsets at which the free space of
// the store begins and ends. It ignores everything from the first damaged record on.
func parseStore(b []byte) (valid []record, free, end int) {
	if len(b) < volumeLengthAt+2 {
		return nil, 0, 0
	}
	store := int(binary.LittleEndian.Uint16(b[volumeLengthAt:]))
	if len(b) < store+storeHeader {
		return nil, 0, 0
	}
	end = min(len(b), store+int(binary.LittleEndian.Uint32(b[store+storeSizeAt:])))
	for free = align(store + storeHeader); free+recordHeader <= end; {
		r := record(b[free:end])
		size := recordHeader + int(binary.LittleEndian.Uint32(r[nameSizeAt:])) +
			int(binary.LittleEndian.Uint32(r[valueSizeAt:]))
		if binary.LittleEndian.Uint16(r) != recordStart || size > len(r) {
			break
		}
		if r = r[:size]; r[stateAt] == stateAdded || r[stateAt] == stateReplaced {
			valid = append(slices.DeleteFunc(valid, func(older record) bool { return older.id() == r.id() }), r)
		}
		free = align(free + size)
	}
	return valid, free, end
}

func align(offset int) int { return (offset + 3) &^ 3 }

// HasPlatformKey reports whether the content of a variables file has the key that switches Secure Boot on.
func HasPlatformKey(variables []byte) bool {
	valid, _, _ := parseStore(variables)
	return slices.ContainsFunc(valid, func(r record) bool { return r.id() == platformKey })
}

// enrol returns the variables of template, which has the Secure Boot keys, together with the guest's own variables,
// such as its boot entries. It omits the guest's authenticated variables, which depend on other keys.
func enrol(template, variables []byte) ([]byte, error) {
	merged := bytes.Clone(template)
	given, free, end := parseStore(merged)
	own, _, _ := parseStore(variables)
	for _, r := range own {
		i := slices.IndexFunc(given, func(g record) bool { return g.id() == r.id() })
		if binary.LittleEndian.Uint32(r[attributesAt:])&authenticated != 0 || i >= 0 && isSetting(given[i]) {
			continue
		}
		if free+len(r) > end {
			return nil, errors.New("the UEFI variables have no room for the Secure Boot keys")
		}
		if i >= 0 {
			given[i][stateAt] = stateDeleted
		}
		copy(merged[free:], r)
		merged[free+stateAt] = stateAdded
		free = align(free + len(r))
	}
	return merged, nil
}

// isSetting reports whether r is a key or a switch of Secure Boot.
func isSetting(r record) bool {
	name := string(bytes.ReplaceAll([]byte(r.id()[recordHeader-vendorAt:]), []byte{0}, nil))
	return binary.LittleEndian.Uint32(r[attributesAt:])&authenticated != 0 || name == "SecureBootEnable" ||
		name == "CustomMode"
}
