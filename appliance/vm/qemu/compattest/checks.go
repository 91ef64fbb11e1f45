package compattest

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"bumpless/iec61850/ether"
)

const (
	pageBytes   = 4096
	pages       = 32 << 20 / pageBytes
	restPages   = 256                  // the memory writer sleeps after this many pages
	restBetween = 2 * time.Millisecond // the sleep lets other goroutines run and QEMU's migration catch up
)

// page is a memory page filled with a pattern that encodes its number and the round in which it was written.
type page [pageBytes / 8]uint64

func (p *page) fill(number, round uint64) {
	for i := range p {
		p[i] = word(number, round, i)
	}
}

// word returns the pattern for word i of a page. Adjacent words, pages and rounds differ in many bits.
func word(number, round uint64, i int) uint64 {
	return (number<<32 ^ round<<9 ^ uint64(i)) * 0x9e3779b97f4a7c15
}

func (p *page) check(what string, number, round uint64) error {
	for i, w := range p {
		if w != word(number, round, i) {
			return fmt.Errorf("%s %d changed in round %d, at byte %d", what, number, round, i*8)
		}
	}
	return nil
}

// alignedPages allocates n page-aligned pages, which are suitable for direct I/O.
func alignedPages(n int) ([]page, error) {
	b, err := unix.Mmap(-1, 0, n*pageBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return nil, fmt.Errorf("allocate memory: %w", err)
	}
	return unsafe.Slice((*page)(unsafe.Pointer(&b[0])), n), nil
}

func (p *page) bytes() []byte { return unsafe.Slice((*byte)(unsafe.Pointer(p)), pageBytes) }

// checkMemory starts a goroutine that repeatedly verifies every page and rewrites it with a new pattern.
func checkMemory(s *state) error {
	memory, err := alignedPages(pages)
	if err != nil {
		return err
	}
	for i := range memory {
		memory[i].fill(uint64(i), 0)
	}
	go func() {
		for round := uint64(0); ; round++ {
			var wrong error
			for i := range memory {
				if err := memory[i].check("memory page", uint64(i), round); err != nil && wrong == nil {
					wrong = err
				}
				memory[i].fill(uint64(i), round+1)
				if i%restPages == 0 {
					time.Sleep(restBetween)
				}
			}
			s.record(func(h *health) { h.Memory++ }, wrong)
		}
	}()
	return nil
}

// checkDisks starts a write-and-verify loop for each disk that has a driver: the virtio disk and the /dev/sd disks.
func checkDisks(s *state) error {
	disks, err := wait("two disks", func() ([]string, bool) {
		virtio, _ := filepath.Glob("/dev/vd?")
		scsi, _ := filepath.Glob("/dev/sd?")
		return append(virtio, scsi...), len(virtio) > 0 && len(scsi) > 0
	})
	if err != nil {
		return err
	}
	for _, path := range disks {
		f, err := os.OpenFile(path, os.O_RDWR|unix.O_DIRECT, 0)
		if err != nil {
			return err
		}
		buffer, err := alignedPages(1)
		if err != nil {
			return err
		}
		s.record(func(h *health) { h.Disks[path] = 0 }, nil)
		go func() {
			for round := uint64(1); ; round++ {
				err := checkDisk(f, &buffer[0], round)
				s.record(func(h *health) { h.Disks[path]++ }, err)
				time.Sleep(restBetween)
			}
		}()
	}
	return nil
}

// blocks is the number of blocks on a test disk. They are written round-robin.
const blocks = diskBytes / pageBytes

// checkDisk writes one block, then reads back and verifies the block that was written longest ago.
func checkDisk(f *os.File, p *page, round uint64) error {
	p.fill(round%blocks, round)
	if _, err := f.WriteAt(p.bytes(), int64(round%blocks)*pageBytes); err != nil {
		return err
	}
	oldest := max(1, int64(round)-blocks+1)
	if _, err := f.ReadAt(p.bytes(), oldest%blocks*pageBytes); err != nil {
		return err
	}
	return p.check("block of "+f.Name(), uint64(oldest%blocks), uint64(oldest))
}

// checkNetwork starts a goroutine that sends frames for the host to echo. A lost frame is not a failure.
func checkNetwork(s *state) error {
	port, err := wait("virtio network port", func() (string, bool) {
		links, _ := filepath.Glob("/sys/class/net/*/device/driver")
		for _, link := range links {
			if driver, _ := os.Readlink(link); filepath.Base(driver) == "virtio_net" {
				return strings.Split(link, "/")[4], true
			}
		}
		return "", false
	})
	if err != nil {
		return err
	}
	if err := ether.Up(port); err != nil {
		return err
	}
	conn, err := ether.Open(port, echoType)
	if err != nil {
		return err
	}
	go func() {
		for n := uint64(1); ; n++ {
			if echoed(conn, n) {
				s.record(func(h *health) { h.Network++ }, nil)
			}
			time.Sleep(restBetween)
		}
	}()
	return nil
}

// echoed sends a frame with sequence number n and reports whether its echo arrives. It skips late earlier echoes.
func echoed(conn *ether.Conn, n uint64) bool {
	payload := binary.BigEndian.AppendUint64(make([]byte, 0, 64), n)
	if conn.Send(ether.Frame{
		Dst:       ether.Addr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
		EtherType: echoType,
		Payload:   payload[:64],
	}) != nil {
		return false
	}
	for end := time.Now().Add(pause); ; {
		back, err := conn.Receive(end)
		if err != nil {
			return false
		}
		if len(back.Payload) >= 8 && binary.BigEndian.Uint64(back.Payload) == n {
			return true
		}
	}
}
