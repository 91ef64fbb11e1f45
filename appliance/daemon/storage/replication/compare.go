package replication

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"bumpless/migrate/nbd"
)

// reader reads one disk. *nbd.Client implements it.
type reader interface {
	ReadAt(ctx context.Context, offset uint64, length uint32) ([]byte, error)
	IsZero(ctx context.Context, offset uint64, length uint32) bool
}

// comparison finds the blocks in which a replica differs from the guest's disks.
type comparison struct {
	disks   []reader
	replica requester
	// differs is called for each difference.
	differs func(context.Context, difference) error
	// failed is called for a chunk that cannot be read from the guest's disk. If it returns nil, the chunk is skipped.
	failed func(extent, error) error
}

// difference is a run of blocks, within one chunk, in which the replica differs from the guest's disk.
type difference struct {
	extent
	data []byte // the content of the guest's disk
	// zero is true if data contains only zeros, and unreadable if the replica's blocks cannot be read.
	zero, unreadable bool
}

// window compares an extent of at most windowBytes. It returns the number of bytes that had to be read from either
// image.
func (c comparison) window(ctx context.Context, w extent) (read uint64, err error) {
	theirs, err := c.replica.digests(ctx, w, chunkBytes)
	if err != nil {
		return 0, err
	}
	disk := c.disks[w.disk]
	empty := disk.IsZero(ctx, w.offset, uint32(w.length))
	for i, e := range w.split(chunkBytes) {
		data := zeros[:e.length]
		if !empty && !disk.IsZero(ctx, e.offset, uint32(e.length)) {
			data, err = disk.ReadAt(ctx, e.offset, uint32(e.length))
		} else if theirs[i] == (digest{}) {
			continue
		}
		read += e.length
		switch {
		case isErrno(err):
			err = c.failed(e, err)
		case err == nil && digestOf(data) != theirs[i]:
			err = c.chunk(ctx, e, data, theirs[i] == digest{})
		}
		if err != nil {
			return read, err
		}
	}
	return read, nil
}

// chunk compares one chunk block by block. empty is true if the replica is known to have only zeros there.
func (c comparison) chunk(ctx context.Context, e extent, data []byte, empty bool) (err error) {
	blocks := e.split(blockBytes)
	theirs := make([]digest, len(blocks))
	if !empty {
		if theirs, err = c.replica.digests(ctx, e, blockBytes); err != nil {
			return err
		}
	}
	var runs []difference
	for i, b := range blocks {
		d := difference{extent: b, data: data[b.offset-e.offset:][:b.length], unreadable: theirs[i] == unreadable}
		if d.zero = isZero(d.data); theirs[i] == (digest{}) && d.zero ||
			theirs[i] != (digest{}) && theirs[i] == digestOf(d.data) {
			continue
		}
		if n := len(runs) - 1; n >= 0 && runs[n].offset+runs[n].length == b.offset && runs[n].zero == d.zero &&
			runs[n].unreadable == d.unreadable {
			runs[n].length += b.length
			runs[n].data = runs[n].data[:runs[n].length]
		} else {
			runs = append(runs, d)
		}
	}
	for _, d := range runs {
		if err := c.differs(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

// overwrite writes the guest's data of a difference to the replica.
func (send requester) overwrite(ctx context.Context, d difference) error {
	r := d.request(nbd.WriteZeroes)
	if !d.zero {
		r.Command, r.Data = nbd.Write, d.data
	}
	_, err := send(ctx, r)
	return err
}

// workers is the number of windows that a resynchronisation compares at the same time.
const workers = 4

// all compares the windows, and calls done for each finished window. It returns the others.
func (c comparison) all(ctx context.Context, windows []extent, done func(extent)) (left []extent, err error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var next atomic.Int64
	var running sync.WaitGroup
	for range workers {
		running.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(windows)) && ctx.Err() == nil; i = next.Add(1) - 1 {
				if _, err := c.window(ctx, windows[i]); err != nil {
					fail(err)
					return
				}
				done(windows[i])
				windows[i].length = 0
			}
		})
	}
	running.Wait()
	return slices.DeleteFunc(windows, func(w extent) bool { return w.length == 0 }), context.Cause(ctx)
}
