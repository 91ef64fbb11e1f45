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

// Format of the firmware's variables in flash (EDK II, MdeModulePkg/Include/Guid/
// VariableFormat.h): behind the volume's header a store, and in it one variable behind
// the other.
const (
	volumeHeaderLength = 48 // offset of the length of the volume's header
	storeHeader        = 28
	variableHeader     = 60 // AUTHENTICATED_VARIABLE_HEADER
	variableStart      = 0x55aa
	added              = 0x3f
	addedInDeletion    = 0x3e // valid until another one of that name is added
)

// maxStore bounds the flash's file, in bytes.
const maxStore = 16 << 20

// variables of a flash, as files in dir like those of Linux's efivarfs.
func variables(flash []byte, dir string) error {
	if len(flash) < volumeHeaderLength+2 || len(flash) > maxStore {
		return fmt.Errorf("the firmware's flash has %d bytes", len(flash))
	}
	store := int(binary.LittleEndian.Uint16(flash[volumeHeaderLength:]))
	if store+storeHeader > len(flash) {
		return errors.New("the firmware's flash has no store of variables")
	}
	end := min(len(flash), store+int(binary.LittleEndian.Uint32(flash[store+16:])))
	var problems error
	for at := store + storeHeader; at+variableHeader <= end && binary.LittleEndian.Uint16(flash[at:]) == variableStart; {
		h := flash[at:]
		name, data := int(binary.LittleEndian.Uint32(h[36:])), int(binary.LittleEndian.Uint32(h[40:]))
		if name < 0 || data < 0 || name > end || data > end || at+variableHeader+name+data > end {
			break // its header was not written whole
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

// fileName is NAME-GUID.
func fileName(name, guid []byte) string {
	var text []uint16
	for i := 0; i+1 < len(name); i += 2 {
		if c := binary.LittleEndian.Uint16(name[i:]); c != 0 {
			text = append(text, c)
		}
	}
	le := binary.LittleEndian
	return fmt.Sprintf("%s-%08x-%04x-%04x-%x-%x", string(utf16.Decode(text)), le.Uint32(guid), le.Uint16(guid[4:]), le.Uint16(guid[6:]), guid[8:10], guid[10:])
}
