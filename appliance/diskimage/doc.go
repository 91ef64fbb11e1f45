// Package diskimage stores disk images on the servers and creates guests' disks from them.
//
//	STATE_DIR/images/NAME.json     name, hash, size and format
//	STATE_DIR/images/SHA256.image  the complete image
//	STATE_DIR/images/SHA256.part   the received part of an unfinished upload
//
// Uploads are resumable. The receiver first sends the number of bytes that it already has (8 bytes, big-endian).
// The sender then sends the rest. The receiver replies with one line, a JSON string that is empty if the hash
// matches and otherwise holds the error.
package diskimage
