// Package diskimage keeps disk images on the servers, of which guests' disks are made.
//
//	STATE_DIR/images/NAME.json     name, hash, size and format
//	STATE_DIR/images/SHA256.image  the file
//	STATE_DIR/images/SHA256.part   what has come of it so far
//
// A file comes as a stream: the receiver first says how much of it is there (8 bytes, big-endian),
// the sender sends the rest, and the receiver answers a line, which is empty when the hash is
// right. So a copy that was interrupted goes on where it stopped.
package diskimage
