package importer

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
)

// Text is an imported guest definition in YAML, as accepted by `guest add`, with the notes from the import.
type Text struct {
	YAML  string
	Notes []Note
}

// IsForeign reports whether the file is in another program's format (libvirt, xl or SEAPATH). Pass such a file to
// Import.
func IsForeign(name string, text []byte) bool {
	return IsLibvirt(text) || isXL(text) || IsInventory(name, text)
}

// Import converts another program's file to guest definitions. If only is not empty, it selects one guest of an
// inventory by name.
func Import(name string, text []byte, only string, o Options) ([]Text, error) {
	list, err := guests(name, text, only, o)
	if err != nil {
		return nil, err
	}
	var all []Text
	for _, one := range list {
		yaml := one.Guest.YAML()
		all = append(all, Text{string(yaml), one.Notes})
	}
	return all, nil
}

func guests(name string, text []byte, only string, o Options) ([]Imported, error) {
	if IsLibvirt(text) {
		one, err := FromLibvirt(text, o)
		return []Imported{one}, err
	}
	if isXL(text) {
		return nil, errXen
	}
	folder, err := filepath.Abs(filepath.Dir(name))
	if err != nil {
		return nil, err
	}
	return FromInventory(name, text, only, folder, o)
}

// AddField appends a field to a YAML definition, so that existing fields keep their line numbers. It returns an
// error if the field is already present.
func AddField(text, field, value string) (string, error) {
	if regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(field) + `[ \t]*:`).MatchString(text) {
		return "", fmt.Errorf("the file already sets %s: change it there", field)
	}
	return strings.TrimRight(text, "\n") + "\n" + field + ": " + value + "\n", nil
}
