// Package libxc reads and writes the migration stream of Xen's xl for one PVH or HVM guest
// (libxl's stream version 2, libxc's versions 2 and 3; numbers little-endian but for the
// two headers).
//
//	xl header, configuration as JSON | "LibxlFmt" header | LIBXC_CONTEXT
//	  "XENF" header, domain header | static records, opaque
//	  PAGE_DATA: page frames and types, contents | … pass after pass
//	  TSC_INFO, HVM_CONTEXT, HVM_PARAMS, END, opaque
//	libxl's END
//
// A Reader parses the stream without reading ahead. xl suspends the guest once its last pages have been read, so the
// caller controls that moment by leaving data unread. Sizes are checked before memory is allocated. An unsupported
// record causes an error that names it.
//
// Source: Xen's docs/specs/libxc-migration-stream.pandoc and libxl-migration-stream.pandoc,
// and streams captured from Xen 4.17.
package libxc
