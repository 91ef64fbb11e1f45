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
	restPages   = 256                  // after so many, the writer
	restBetween = 2 * time.Millisecond // lets others run, and QEMU's migration catch up
)

// page of memory whose words tell which page it is, and how often it was written.
type page [pageBytes / 8]uint64

func (p *page) fill(number, round uint64) {
	for i := range p {
		p[i] = word(number, round, i)
	}
}

// word at a place: neighbours, pages and rounds differ in many bits.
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

// alignedPages of memory, for direct I/O too.
func alignedPages(n int) ([]page, error) {
	b, err := unix.Mmap(-1, 0, n*pageBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return nil, fmt.Errorf("take memory: %w", err)
	}
	return unsafe.Slice((*page)(unsafe.Pointer(&b[0])), n), nil
}

func (p *page) bytes() []byte { return unsafe.Slice((*byte)(unsafe.Pointer(p)), pageBytes) }

// checkMemory writes every page anew in each round, after a look whether it is as it was left.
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
			s.found(func(h *health) { h.Memory++ }, wrong)
		}
	}()
	return nil
}

// checkDisks that have a driver: the virtio one, and those that Linux calls sd.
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
		s.found(func(h *health) { h.Disks[path] = 0 }, nil)
		go func() {
			for round := uint64(1); ; round++ {
				err := checkDisk(f, &buffer[0], round)
				s.found(func(h *health) { h.Disks[path]++ }, err)
				time.Sleep(restBetween)
			}
		}()
	}
	return nil
}

// blocks of a disk that are written in turn.
const blocks = diskBytes / pageBytes

// checkDisk writes a block, and reads the one that was written longest ago.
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

// checkNetwork sends frames that the host sends back. One that is lost is no fault.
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
			if returns(conn, n) {
				s.found(func(h *health) { h.Network++ }, nil)
			}
			time.Sleep(restBetween)
		}
	}()
	return nil
}

// returns tells whether a frame with this number comes back. Earlier ones may come late.
func returns(conn *ether.Conn, n uint64) bool {
	payload := binary.BigEndian.AppendUint64(make([]byte, 0, 64), n)
	if conn.Send(ether.Frame{Dst: ether.Addr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, EtherType: echoType, Payload: payload[:64]}) != nil {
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
