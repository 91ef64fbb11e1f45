package importer

import (
	"errors"
	"regexp"
)

// errXen: such a guest has other disks and boots otherwise here, so that little of its file would be left.
var errXen = errors.New(`a guest of Xen is not taken from another program's file: write a definition of it, as "Hosts that run Xen" in OPERATING.md shows`)

var xlName = regexp.MustCompile(`(?m)^name[ \t]*=`)

// isXL tells whether the file is a domain's configuration for xl (xl.cfg(5)): each has a name. No
// definition has such a line.
func isXL(text []byte) bool { return xlName.Match(text) }
