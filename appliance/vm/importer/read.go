package importer

import (
	"fmt"
	"regexp"
	"strings"
)

// IsForeign reports whether the file is in another program's format (libvirt, xl or SEAPATH). Pass such a file to
// Import.
func IsForeign(name string, text []byte) bool {
	return IsLibvirt(text) || isXL(text) || IsInventory(name, text)
}

// Import converts another program's file to guest definitions. If only is not empty, it selects one guest of an
// inventory by name.
func Import(name string, text []byte, only string, o Options) ([]Imported, error) {
	if IsLibvirt(text) {
		one, err := FromLibvirt(text, o)
		if err != nil {
			return nil, err
		}
		return []Imported{one}, nil
	}
	if isXL(text) {
		return nil, errXen
	}
	return FromInventory(name, text, only, o)
}

// AddField appends a field to a YAML definition, so that existing fields keep their line numbers. It returns an
// error if the field is already present.
func AddField(text, field, value string) (string, error) {
	if regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(field) + `[ \t]*:`).MatchString(text) {
		return "", fmt.Errorf("the file already sets %s: change it there", field)
	}
	return strings.TrimRight(text, "\n") + "\n" + field + ": " + value + "\n", nil
}
