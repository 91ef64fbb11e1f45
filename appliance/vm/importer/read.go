package importer

import (
	"fmt"
	"regexp"
	"strings"
)

// IsForeign reports whether the file is in another program's format (libvirt or xl). Pass such a file to Import.
func IsForeign(text []byte) bool { return IsLibvirt(text) || isXL(text) }

// Import converts a file of libvirt to a guest definition. It refuses a file of xl with advice.
func Import(text []byte, o Options) (Imported, error) {
	if !IsLibvirt(text) && isXL(text) {
		return Imported{}, errXen
	}
	return FromLibvirt(text, o)
}

// AddField appends a field to a YAML definition, so that existing fields keep their line numbers. It returns an
// error if the field is already present.
func AddField(text, field, value string) (string, error) {
	if regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(field) + `[ \t]*:`).MatchString(text) {
		return "", fmt.Errorf("the file already sets %s: change it there", field)
	}
	return strings.TrimRight(text, "\n") + "\n" + field + ": " + value + "\n", nil
}
