package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf16"

	"bumpless/image/disk"
	"bumpless/image/efivars"
)

// release holds the expected hashes of a version's files.
type release struct {
	kernel string // SHA-256
	root   disk.Root
}

// machine simulates the firmware, the boot loader and the initrd, using the real code of image/slot, image/efivars and
// image/disk.
type machine struct {
	disk     *os.File
	vars     string // folder
	scratch  string
	releases map[string]release
}

// maxStarts is the number of reboots after which the machine counts as being in a boot loop.
const maxStarts = 20

// start simulates boots until a version keeps running. It returns that version after verifying all of its bytes.
func (m machine) start() (string, error) {
	for range maxStarts {
		version, err := m.load()
		if err != nil {
			return "", err
		}
		state, err := efivars.Load(m.vars)
		if err != nil {
			return "", err
		}
		after, next := state.Start(version, false)
		if err := efivars.Save(m.vars, after); err != nil {
			return "", err
		}
		if next != version {
			continue
		}
		intact, err := m.intact(m.releases[version].root)
		if err != nil || intact {
			return version, err
		}
		after, next = after.Damaged(version)
		if next == version {
			return "", fmt.Errorf("version %s is damaged and there is no other", version)
		}
		if err := efivars.Save(m.vars, after); err != nil {
			return "", err
		}
	}
	return "", errors.New("the machine is in a boot loop")
}

// Variables of systemd-boot (systemd.io, Boot Loader Interface).
const (
	once   = "LoaderEntryOneShot-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"
	always = "LoaderEntryDefault-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"
)

// load returns the version that systemd-boot would start: the one-shot entry, else the default entry, else the newest.
func (m machine) load() (version string, err error) {
	entries, err := m.kernels()
	if err != nil {
		return "", err
	}
	name := m.variable(once)
	_ = os.Remove(filepath.Join(m.vars, once)) // usually does not exist
	if !slices.Contains(entries, name) {
		name = m.variable(always)
	}
	if !slices.Contains(entries, name) {
		if len(entries) == 0 {
			return "", errors.New("the boot partition has no kernel")
		}
		name = slices.Max(entries)
	}
	kernel, err := m.kernel(name)
	if err != nil {
		return "", err
	}
	for version, r := range m.releases {
		if disk.KernelFile(version) == name && sum(kernel) == r.kernel {
			return version, nil
		}
	}
	return "", fmt.Errorf("the boot loader would start %s, whose %d bytes are damaged", name, len(kernel))
}

func sum(b []byte) string {
	s := sha256.Sum256(b)
	return hex.EncodeToString(s[:])
}

func (m machine) variable(name string) string {
	b, _ := os.ReadFile(filepath.Join(m.vars, name)) // usually does not exist
	var text []uint16
	for i := 4; i+1 < len(b); i += 2 {
		if c := binary.LittleEndian.Uint16(b[i:]); c != 0 {
			text = append(text, c)
		}
	}
	return string(utf16.Decode(text))
}

// esp returns the location of the disk's boot partition in the syntax of mtools.
func (m machine) esp() string { return fmt.Sprintf("%s@@%d", m.disk.Name(), disk.Start(disk.ESP)) }

func (m machine) kernels() (names []string, err error) {
	out, err := mtools("mdir", "-b", "-i", m.esp(), "::EFI/Linux")
	for line := range strings.Lines(string(out)) {
		if name := strings.TrimSpace(line[strings.LastIndex(line, "/")+1:]); strings.HasSuffix(name, ".efi") {
			names = append(names, name)
		}
	}
	return names, err
}

func (m machine) kernel(name string) ([]byte, error) {
	file := filepath.Join(m.scratch, "kernel")
	if _, err := mtools("mcopy", "-n", "-o", "-i", m.esp(), "::EFI/Linux/"+name, file); err != nil {
		return nil, err
	}
	return os.ReadFile(file)
}

func mtools(name string, args ...string) ([]byte, error) {
	cmd := exec.Command(name, args...)
	cmd.Env = append(os.Environ(), "MTOOLS_SKIP_CHECK=1")
	var problem bytes.Buffer
	cmd.Stderr = &problem
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("read the boot partition: %s: %w: %s", name, err, strings.TrimSpace(problem.String()))
	}
	return out, err
}

// intact reports whether one of the disk's root partitions (slots) contains this release's root file system without any
// damage.
func (m machine) intact(root disk.Root) (bool, error) {
	for _, slot := range []string{disk.RootA, disk.RootB} {
		partition := section{m.disk, disk.Start(slot)}
		found, err := root.In(partition)
		if err != nil {
			return false, err
		}
		if found {
			return root.Verify(partition)
		}
	}
	return false, nil
}

// section is the part of a disk that begins at the byte offset start.
type section struct {
	file  *os.File
	start int64
}

func (s section) ReadAt(b []byte, at int64) (int, error) { return s.file.ReadAt(b, s.start+at) }
