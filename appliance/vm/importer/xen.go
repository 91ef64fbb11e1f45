package importer

import (
	"errors"
	"regexp"
)

// errXen rejects the import of a Xen guest. Bumpless uses different disks and boots Xen guests differently, so little
// of the file would survive.
var errXen = errors.New("a Xen guest cannot be imported from another program's file: " +
	"write a guest definition with `hypervisor: xen`, as docs/howto/xen.md shows")

var xlName = regexp.MustCompile(`(?m)^name[ \t]*=`)

// isXL reports whether text is an xl domain configuration (xl.cfg(5)). Every such file has a "name =" line, which a
// guest definition never has.
func isXL(text []byte) bool { return xlName.Match(text) }
