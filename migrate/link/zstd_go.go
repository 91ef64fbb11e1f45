//go:build !cgo

package link

import (
	"fmt"

	"github.com/klauspost/compress/zstd"
)

// packer compresses with zstd in pure Go, for builds without cgo. It is half as fast as libzstd, and its output is 7 %
// larger. It always uses its fastest level.
type packer struct{ encoder *zstd.Encoder }

// newPacker returns a zstd compressor that uses one goroutine, because a move must not take cores from other guests. It
// writes single-segment zstd frames, because only then does a small frame declare its uncompressed size, which the
// receiver requires.
func newPacker() (packer, error) {
	e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(maxBatch), zstd.WithSingleSegment(true), zstd.WithEncoderCRC(false))
	if err != nil {
		return packer{}, fmt.Errorf("create zstd encoder: %w", err)
	}
	return packer{e}, nil
}

func (p packer) pack(out, body []byte, _ Effort) ([]byte, error) {
	return p.encoder.EncodeAll(body, out), nil
}
