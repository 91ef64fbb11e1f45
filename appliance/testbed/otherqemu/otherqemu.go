// Package otherqemu unpacks a QEMU of another point release beside the installed one, with all
// the libraries that it needs: nothing is installed.
package otherqemu

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/image/build"
)

// releases of Debian with a QEMU 10.0, of different point releases.
var releases = []string{"trixie", "bookworm-backports"}

// Name of the program in the cache that runs it, as the installed one is run.
const Name = "other-qemu"

// Prepare fetches it into the cache, once, and returns the program's path. There is no network to
// fetch it by in the namespaces of a test bed.
func Prepare(ctx context.Context, cache string, progress func(string)) (program string, err error) {
	cache, err = filepath.Abs(cache)
	if err != nil {
		return "", err
	}
	installed, err := version(ctx, "qemu-system-x86_64")
	if err != nil {
		return "", err
	}
	for _, release := range releases {
		if program, err = prepare(ctx, filepath.Join(cache, "qemu-"+release), release, progress); err != nil {
			return "", fmt.Errorf("prepare another QEMU: %w", err)
		}
		if other, err := version(ctx, program); err != nil {
			return "", err
		} else if other != installed {
			link := filepath.Join(cache, Name)
			return link, errors.Join(os.RemoveAll(link), os.Symlink(program, link))
		}
	}
	return "", fmt.Errorf("prepare another QEMU: Debian's %s have the installed one, %s", strings.Join(releases, " and "), installed)
}

// prepare one release's. Tests of two packages may prepare at a time: one waits for the other.
func prepare(ctx context.Context, dir, release string, progress func(string)) (program string, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return "", err
	}
	defer lock.Close() // the lock goes with the file
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return "", err
	}
	root, err := build.Unpack(ctx, dir, release, progress, "qemu-system-x86")
	if err != nil {
		return "", err
	}
	program = filepath.Join(dir, "qemu-system-x86_64")
	return program, errors.Join(os.WriteFile(program+".new", []byte(script(root)), 0o755), os.Rename(program+".new", program))
}

// script runs the program with the libraries of its own release, down to the C library's loader.
func script(root string) string {
	return fmt.Sprintf(`#!/bin/sh
root=%s
export QEMU_MODULE_DIR=$root/usr/lib/x86_64-linux-gnu/qemu
exec $root/usr/lib64/ld-linux-x86-64.so.2 --library-path $root/usr/lib/x86_64-linux-gnu:$root/lib/x86_64-linux-gnu \
  $root/usr/bin/qemu-system-x86_64 -L $root/usr/share/qemu -L $root/usr/share/seabios "$@"
`, root)
}

// version as a QEMU says it.
func version(ctx context.Context, program string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, program, "--version").Output()
	if err != nil {
		return "", fmt.Errorf("ask %s for its version: %w", program, err)
	}
	line, _, _ := strings.Cut(string(out), "(")
	return strings.TrimSpace(line), nil
}
