package capture

import (
	"context"
	"fmt"
	"time"

	"bumpless/migrate/nbd"
)

const (
	// maxRead is the size of one request. A guest's write waits for a read of the same blocks, so requests are small.
	maxRead = 1 << 20
	// readTimeout limits the opening of a Disk, and each read.
	readTimeout = time.Minute
)

// Disk is the content of one disk, as the guest sees it.
type Disk struct {
	Bytes  int64
	client *nbd.Client
}

func dial(ctx context.Context, socket, export string) (*Disk, error) {
	client, err := nbd.Dial(ctx, socket, export)
	if err != nil {
		return nil, err
	}
	return &Disk{int64(client.Size), client}, nil
}

// ReadAt implements io.ReaderAt for a range within the disk.
func (d *Disk) ReadAt(b []byte, offset int64) (n int, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	for n < len(b) {
		part, at := b[n:min(n+maxRead, len(b))], uint64(offset)+uint64(n)
		if d.client.IsZero(ctx, at, uint32(len(part))) {
			clear(part)
		} else if data, err := d.client.ReadAt(ctx, at, uint32(len(part))); err != nil {
			return n, fmt.Errorf("read at offset %d: %w: the disk has an error, or its scratch file was full or slow",
				at, err)
		} else {
			copy(part, data)
		}
		n += len(part)
	}
	return n, nil
}

// Close closes the connection. It may be called during a read.
func (d *Disk) Close() error {
	d.client.Close()
	return nil
}
