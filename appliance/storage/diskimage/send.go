package diskimage

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"

	"bumpless/appliance/api"
	"bumpless/appliance/host/input"
	"bumpless/appliance/host/sparse"
	"bumpless/appliance/vm"
)

// Hash returns the SHA-256 of a file in hex. It calls progress with the number of bytes read so far. It refuses a
// file that a virtual machine has open.
func Hash(path string, progress func(bytes int64)) (string, error) {
	f, err := input.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return HashOf(f, progress)
}

// HashOf is like Hash, for a file that has just been opened.
func HashOf(f input.File, progress func(bytes int64)) (string, error) {
	if f.Local != nil {
		if used, err := vm.InUse(f.Local); err == nil && used {
			return "", api.Refusef("busy",
				"%s is in use by a virtual machine: shut the machine down first (for a guest of this site, "+
					"run `bumpless guest stop`)", f.Path)
		}
	}
	hash := sha256.New()
	if _, err := io.Copy(hash, &counted{Reader: f, progress: progress}); err != nil {
		return "", err
	}
	return hex.EncodeToString(hash.Sum(nil)), nil
}

// counted is an io.Reader that reports the total number of bytes read after each Read.
type counted struct {
	io.Reader
	bytes    int64
	progress func(int64)
}

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.bytes += int64(n)
	c.progress(c.bytes)
	return n, err
}

// Send uploads the file at path to a receiver (see Store.Take), resuming where an earlier upload stopped.
func Send(to io.ReadWriteCloser, i api.Image, path string, progress func(bytes int64)) error {
	f, err := input.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return SendFrom(to, i, f, progress)
}

// SendFrom is like Send, for an open file.
func SendFrom(to io.ReadWriteCloser, i api.Image, f io.ReadSeeker, progress func(bytes int64)) error {
	stream := sparse.Stream{ReadWriteCloser: to}
	start, err := stream.ReceiveNumber()
	if err == nil && start > i.Bytes {
		err = fmt.Errorf("the receiver claims to have %d of %d bytes", start, i.Bytes)
	}
	if err == nil {
		_, err = f.Seek(start, io.SeekStart)
	}
	if err == nil {
		err = sparse.Scan(context.Background(), &counted{f, start, progress}, start, i.Bytes, stream.SendChunk)
	}
	if err == nil {
		_, err = stream.Confirm()
	}
	if err != nil {
		return fmt.Errorf("send image %s: %w", i.Name, err)
	}
	return nil
}
