package build

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"bumpless/image/disk"
)

// hashSalt is the dm-verity salt. It is fixed to make images reproducible. That is safe: a random salt prevents
// precomputed collisions, but no attacker controls any of this content.
const hashSalt = "62756d706c657373"

var rootHash = regexp.MustCompile(`Root hash:\s*([0-9a-f]{64})`)

// appendHashTree appends the dm-verity hash tree to a file system image and returns its root.
func appendHashTree(ctx context.Context, file string) (disk.Root, error) {
	fail := func(err error) (disk.Root, error) { return disk.Root{}, fmt.Errorf("make the hash tree: %w", err) }
	info, err := os.Stat(file)
	if err != nil {
		return fail(err)
	}
	size := (info.Size() + disk.Block - 1) / disk.Block * disk.Block
	if err := os.Truncate(file, size); err != nil {
		return fail(err)
	}
	cmd := exec.CommandContext(ctx, "/usr/sbin/veritysetup", "format", "--no-superblock", "--hash=sha256",
		"--salt="+hashSalt,
		fmt.Sprintf("--data-blocks=%d", size/disk.Block), fmt.Sprintf("--hash-offset=%d", size), file, file)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fail(fmt.Errorf("veritysetup (package cryptsetup-bin): %w: %s", err, strings.TrimSpace(string(out))))
	}
	m := rootHash.FindSubmatch(out)
	if m == nil {
		return fail(fmt.Errorf("veritysetup printed no root hash: %.200s", out))
	}
	root := disk.Root{Blocks: size / disk.Block}
	if root.Hash, err = hex.DecodeString(string(m[1])); err != nil || len(root.Hash) != sha256.Size {
		return fail(fmt.Errorf("root hash %s: %w", m[1], err))
	}
	if root.Salt, err = hex.DecodeString(hashSalt); err != nil {
		return fail(err)
	}
	f, err := os.Open(file)
	if err != nil {
		return fail(err)
	}
	defer f.Close()
	for what, check := range map[string]func(io.ReaderAt) (bool, error){"find": root.In, "verify": root.Verify} {
		if ok, err := check(f); err != nil || !ok {
			return fail(fmt.Errorf("the initramfs would fail to %s this root file system: %w", what, err))
		}
	}
	if info, err = f.Stat(); err != nil || info.Size() > disk.RootSize {
		return fail(fmt.Errorf("the root file system is larger than the %d bytes of a slot", disk.RootSize))
	}
	return root, nil
}

// makeESP builds the FAT32 image of the EFI system partition from the given files.
func makeESP(ctx context.Context, work, image string, files map[string][]byte) error {
	if err := createSized(image, disk.ESPSize); err != nil {
		return err
	}
	if err := run(ctx, work, "/usr/sbin/mkfs.fat", "-F", "32", "-s", "1", "--invariant", "-i", "42554d50", "-n",
		"BUMPLESS", image); err != nil {
		return err
	}
	var names []string
	for name := range files {
		names = append(names, name)
	}
	slices.Sort(names)
	made := map[string]bool{".": true}
	for _, name := range names {
		if err := makeFolders(ctx, work, image, path.Dir(name), made); err != nil {
			return err
		}
		from := filepath.Join(work, "file")
		if err := os.WriteFile(from, files[name], 0o644); err != nil {
			return err
		}
		if err := mtool(ctx, work, "mcopy", "-i", image, from, "::"+name); err != nil {
			return err
		}
	}
	return nil
}

func makeFolders(ctx context.Context, work, image, dir string, made map[string]bool) error {
	if made[dir] {
		return nil
	}
	made[dir] = true
	if err := makeFolders(ctx, work, image, path.Dir(dir), made); err != nil {
		return err
	}
	return mtool(ctx, work, "mmd", "-i", image, "::"+dir)
}

// mtool runs an mtools command with a fixed time stamp, so that its output is reproducible.
func mtool(ctx context.Context, dir, name string, args ...string) error {
	return run(ctx, dir, "env",
		append([]string{"SOURCE_DATE_EPOCH=315532800", "TZ=UTC", "MTOOLS_SKIP_CHECK=1", name}, args...)...)
}

func createSized(path string, size int64) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Close())
}

// assemble writes the partition table and the partition contents into a sparse disk image.
func assemble(image string, contents map[string]string) (err error) {
	f, err := os.Create(image)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := f.Truncate(disk.ImageSize); err != nil {
		return err
	}
	if err := disk.Write(f, disk.ImageSize); err != nil {
		return err
	}
	for name, from := range contents {
		if err := copyAt(f, disk.Start(name), from); err != nil {
			return fmt.Errorf("write partition %s: %w", name, err)
		}
	}
	return nil
}

func copyAt(to io.WriterAt, at int64, from string) error {
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	buffer := make([]byte, 1<<20)
	zero := make([]byte, len(buffer))
	for {
		n, err := io.ReadFull(f, buffer)
		if n > 0 && string(buffer[:n]) != string(zero[:n]) {
			if _, err := to.WriteAt(buffer[:n], at); err != nil {
				return err
			}
		}
		at += int64(n)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
