// Package nbd implements the parts of the Network Block Device protocol that replication needs: a server for QEMU's
// mirror job, and a client for qemu-nbd and for the exports of a guest's QEMU. Two daemons use the protocol's
// transmission phase between them, with commands of their own.
//
// The protocol is specified in doc/proto.md of github.com/NetworkBlockDevice/nbd. The package supports only fixed
// newstyle negotiation.
package nbd

import (
	"encoding/binary"
	"fmt"
	"io"
	"syscall"
)

// Command is the type of a Request.
type Command uint16

// The commands. The protocol leaves the numbers from FirstPrivate unused.
const (
	Read         Command = 0
	Write        Command = 1
	disconnect   Command = 2
	Flush        Command = 3
	Trim         Command = 4
	WriteZeroes  Command = 6
	blockStatus  Command = 7
	FirstPrivate Command = 0x4000
)

// Flags of a Request.
const (
	// NoHole makes WriteZeroes keep the space allocated.
	NoHole       = 1 << 1
	dontFragment = 1 << 2
	oneExtent    = 1 << 3
)

// MaxData is the maximum size of the data of a request or a reply, in bytes.
const MaxData = 2 << 20

// Request is one request of the transmission phase. Offset and Length are in bytes.
type Request struct {
	Command Command
	Flags   uint16
	Offset  uint64
	Length  uint32
	Data    []byte // Length bytes for Write, otherwise nil
}

// Errno is an error that a server returns for one request. The connection stays usable.
type Errno uint32

// The errors that this package's users return. The protocol uses the numbers of Linux.
const (
	ErrIO      Errno = 5
	ErrInvalid Errno = 22
	ErrNoSpace Errno = 28
	// ErrShutdown means that the server no longer serves the export.
	ErrShutdown Errno = 108
)

func (e Errno) Error() string { return syscall.Errno(e).Error() }

// Constants of the negotiation.
const (
	greeting         = "NBDMAGICIHAVEOPT"
	optionMagic      = 0x49484156454F5054 // IHAVEOPT
	optionReplyMagic = 0x3e889045565a9

	fixedNewstyle = 1
	noZeroes      = 2

	optGo          = 7
	optStructured  = 8
	optMetaContext = 10

	repAck         = 1
	repInfo        = 3
	repError       = 1 << 31
	repUnsupported = repError | 1

	infoExport    = 0
	infoBlockSize = 3

	maxOption  = 8 << 10 // bytes
	maxOptions = 32      // options of a client, or replies to one option
)

// Constants of the transmission phase.
const (
	requestMagic    = 0x25609513
	simpleMagic     = 0x67446698
	structuredMagic = 0x668e33ef

	chunkDone = 1 // flag of the last chunk of a reply

	chunkNone   = 0
	chunkData   = 1
	chunkStatus = 5
	chunkError  = 1 << 15 // set in every type of error
)

var be = binary.BigEndian

// readBounded reads n bytes. It returns an error, and allocates nothing, if n exceeds limit.
func readBounded(in io.Reader, what string, n, limit uint32) ([]byte, error) {
	if n > limit {
		return nil, fmt.Errorf("an NBD %s has %d bytes, want at most %d", what, n, limit)
	}
	b := make([]byte, n)
	_, err := io.ReadFull(in, b)
	return b, err
}
