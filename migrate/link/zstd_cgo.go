//go:build cgo

package link

import "github.com/DataDog/zstd"

// packer compresses with libzstd. The C code never sees untrusted input, because data from a peer are decompressed in
// Go.
type packer struct{ ctx zstd.Ctx }

func newPacker() (packer, error) { return packer{zstd.NewCtx()}, nil }

var levels = [...]int{Thorough: 3, Usual: 1, Quick: -1, Hasty: -5}

// pack compresses body into the empty buffer out. The zstd frame declares its content size, which the peer requires.
func (p packer) pack(out, body []byte, e Effort) ([]byte, error) {
	if n := zstd.CompressBound(len(body)); cap(out) < n {
		out = make([]byte, 0, n)
	}
	return p.ctx.CompressLevel(out, body, levels[e])
}
