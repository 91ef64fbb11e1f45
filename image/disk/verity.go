package disk

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// Block is the size of dm-verity's blocks, of data and of hashes, in bytes.
const Block = 4096

// Root identifies a root file system by the root hash of its dm-verity tree, which covers every byte. It is passed on
// the signed kernel command line.
type Root struct {
	Hash, Salt []byte
	Blocks     int64 // number of data blocks; the hash tree follows them
}

// maxSalt is the maximum salt length in bytes that dm-verity accepts.
const maxSalt = 256

// String returns r as HASH:SALT:BLOCKS, the format that ParseRoot reads.
func (r Root) String() string { return fmt.Sprintf("%x:%x:%d", r.Hash, r.Salt, r.Blocks) }

// ParseRoot parses a Root in the format HASH:SALT:BLOCKS.
func ParseRoot(text string) (r Root, err error) {
	parts := strings.Split(text, ":")
	if len(parts) != 3 {
		return r, fmt.Errorf("root %.200q: want HASH:SALT:BLOCKS", text)
	}
	if r.Hash, err = hex.DecodeString(parts[0]); err != nil || len(r.Hash) != sha256.Size {
		return r, fmt.Errorf("root %.200q: the hash is not %d bytes in hexadecimal", text, sha256.Size)
	}
	if r.Salt, err = hex.DecodeString(parts[1]); err != nil || len(r.Salt) > maxSalt {
		return r, fmt.Errorf("root %.200q: the salt is not at most %d bytes in hexadecimal", text, maxSalt)
	}
	if r.Blocks, err = strconv.ParseInt(parts[2], 10, 64); err != nil || r.Blocks < 1 || r.Blocks > RootSize/Block {
		return r, fmt.Errorf("root %.200q: the number of blocks is not 1 to %d", text, RootSize/Block)
	}
	return r, nil
}

// In reports whether the partition holds this root file system. It checks only the top block of the hash tree.
// dm-verity verifies the other blocks when they are read.
func (r Root) In(partition io.ReaderAt) (bool, error) {
	top := make([]byte, Block)
	if _, err := partition.ReadAt(top, r.Blocks*Block); err != nil {
		return false, fmt.Errorf("read the top of the hash tree: %w", err)
	}
	sum := sha256.Sum256(append(bytes.Clone(r.Salt), top...))
	return bytes.Equal(sum[:], r.Hash), nil
}

// Verify reads the entire root file system and reports whether it matches the root hash. dm-verity alone would detect a
// damaged block only on access, and would then reboot the host.
func (r Root) Verify(partition io.ReaderAt) (bool, error) {
	level, err := r.hashes(io.NewSectionReader(partition, 0, r.Blocks*Block))
	for err == nil && len(level) > sha256.Size {
		level, err = r.hashes(bytes.NewReader(level))
	}
	if err != nil {
		return false, fmt.Errorf("verify the root file system: %w", err)
	}
	return bytes.Equal(level, r.Hash), nil
}

// hashes returns the concatenated hashes of the blocks in one level of the tree. It pads the last block with zeros.
func (r Root) hashes(level io.Reader) (list []byte, err error) {
	block := make([]byte, Block)
	for {
		n, err := io.ReadFull(level, block)
		if err == io.EOF {
			return list, nil
		}
		if err != nil && err != io.ErrUnexpectedEOF {
			return nil, err
		}
		clear(block[n:])
		sum := sha256.New()
		sum.Write(r.Salt)
		sum.Write(block)
		list = sum.Sum(list)
	}
}

// Target returns the dm-verity table parameters for this root on the given device
// (Documentation/admin-guide/device-mapper/verity.rst). A corrupt block restarts the host, and image/slot then decides
// which version boots.
func (r Root) Target(device string) string {
	salt := "-"
	if len(r.Salt) > 0 {
		salt = hex.EncodeToString(r.Salt)
	}
	return fmt.Sprintf("1 %s %s %d %d %d %d sha256 %x %s 1 restart_on_corruption",
		device, device, Block, Block, r.Blocks, r.Blocks, r.Hash, salt)
}
