package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"unicode/utf16"
)

// The format of the EFI variables in flash (EDK II, MdeModulePkg/Include/Guid/VariableFormat.h). The volume header is
// followed by a store header and then by the variables.
const (
	volumeHeaderLength = 48 // offset of the length of the volume's header
	storeHeader        = 28
	variableHeader     = 60 // AUTHENTICATED_VARIABLE_HEADER
	variableStart      = 0x55aa
	added              = 0x3f
	addedInDeletion    = 0x3e // valid until a newer variable with the same name is added
)

// maxStore is the maximum size of the flash image in bytes.
const maxStore = 16 << 20

// extractVariables writes the EFI variables in a flash image to dir, as files in the format of efivarfs.
func extractVariables(flash []byte, dir string) error {
	if len(flash) < volumeHeaderLength+2 || len(flash) > maxStore {
		return fmt.Errorf("the firmware's flash has %d bytes", len(flash))
	}
	store := int(binary.LittleEndian.Uint16(flash[volumeHeaderLength:]))
	if store+storeHeader > len(flash) {
		return errors.New("the firmware's flash has no store of variables")
	}
	end := min(len(flash), store+int(binary.LittleEndian.Uint32(flash[store+16:])))
	var problems error
	for at := store + storeHeader; at+variableHeader <= end &&
		binary.LittleEndian.Uint16(flash[at:]) == variableStart; {
		h := flash[at:]
		name, data := int(binary.LittleEndian.Uint32(h[36:])), int(binary.LittleEndian.Uint32(h[40:]))
		if name < 0 || data < 0 || name > end || data > end || at+variableHeader+name+data > end {
			break // the header was only partly written
		}
		if h[2] == added || h[2] == addedInDeletion {
			value := append(bytes.Clone(h[4:8]), h[variableHeader+name:][:data]...)
			file := fileName(h[variableHeader:][:name], h[44:60])
			if _, err := os.Stat(filepath.Join(dir, file)); err != nil || h[2] == added {
				problems = errors.Join(problems, os.WriteFile(filepath.Join(dir, file), value, 0o644))
			}
		}
		at = (at + variableHeader + name + data + 3) &^ 3
	}
	return problems
}

// fileName returns the efivarfs file name of a variable, NAME-GUID.
func fileName(name, guid []byte) string {
	var text []uint16
	for i := 0; i+1 < len(name); i += 2 {
		if c := binary.LittleEndian.Uint16(name[i:]); c != 0 {
			text = append(text, c)
		}
	}
	le := binary.LittleEndian
	return fmt.Sprintf("%s-%08x-%04x-%04x-%x-%x",
		string(utf16.Decode(text)), le.Uint32(guid), le.Uint16(guid[4:]), le.Uint16(guid[6:]), guid[8:10], guid[10:])
}
