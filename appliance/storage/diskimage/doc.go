// Package diskimage stores disk images on the servers and creates guests' disks from them.
//
//	STATE_DIR/images/NAME.json     name, hash, size and format
//	STATE_DIR/images/SHA256.image  the complete image
//	STATE_DIR/images/SHA256.part   the received part of an unfinished upload
//
// An upload uses package sparse, and can be resumed. The receiver sends the offset from which it needs the file, the
// sender sends that part, and the receiver sends the result of checking the hash.
package diskimage
