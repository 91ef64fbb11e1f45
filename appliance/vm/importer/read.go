package importer

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
)

// Text is a definition as the site file and `guest add` take it.
type Text struct {
	YAML  string
	Notes []Note
}

// IsForeign tells whether the file is another program's, which Import reads or refuses.
func IsForeign(name string, text []byte) bool {
	return IsLibvirt(text) || isXL(text) || IsInventory(name, text)
}

// Import makes definitions out of another program's file: of each guest in it, or of the one that
// only names.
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

// AddField to a definition in YAML, behind all others so that each keeps its line. One that is there
// already is an error.
func AddField(text, field, value string) (string, error) {
	if regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(field) + `[ \t]*:`).MatchString(text) {
		return "", fmt.Errorf("it has %s already: change it there", field)
	}
	return strings.TrimRight(text, "\n") + "\n" + field + ": " + value + "\n", nil
}
