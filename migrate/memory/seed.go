package memory

import (
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// Seeds keeps the memory files of guests' instances open, so that their contents outlive the instances. Such a file is
// a seed: the guest's next standby on this host starts from its pages. The zero value is ready for use.
type Seeds struct {
	mu   sync.Mutex
	held map[string]*seed // by guest
}

type seed struct {
	*File
	owner int // pidfd of the QEMU that has the memory
}

// orphaned reports whether the seed's QEMU has exited. Before that, the file is the memory of a guest that may be
// running.
func (s *seed) orphaned() bool {
	poll := []unix.PollFd{{Fd: int32(s.owner), Events: unix.POLLIN}}
	n, err := unix.Poll(poll, 0)
	return err == nil && n > 0 && poll[0].Revents&unix.POLLIN != 0
}

// close closes the seed. The kernel needs about 0.1 s per GiB to free the memory of an orphan.
func (s *seed) close() {
	if s != nil {
		s.Close()
		unix.Close(s.owner)
	}
}

// openSeed opens the memory file of a QEMU process, or returns nil. Huge pages are not kept, because their pool has no
// room for a guest twice.
func openSeed(pid int) *seed {
	owner, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return nil // a standby without a seed only takes longer
	}
	file, _ := open(pid, os.O_RDWR) // likewise
	if file == nil {
		unix.Close(owner)
		return nil
	}
	s := &seed{file, owner}
	if s.orphaned() || onHugePages(file.file) { // after an exit, the process ID may have named another guest's QEMU
		s.close()
		return nil
	}
	return s
}

// Hold keeps the memory file of the guest's QEMU open until release is called. It replaces the guest's earlier seed.
func (s *Seeds) Hold(guest string, pid int) (release func()) {
	opened := openSeed(pid)
	s.remove(guest, func(*seed) bool { return true }).close()
	if opened == nil {
		return func() {}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held == nil {
		s.held = map[string]*seed{}
	}
	s.held[guest] = opened
	return func() { s.remove(guest, func(held *seed) bool { return held == opened }).close() }
}

// remove takes the guest's seed out of the set and returns it, if there is a seed and ok accepts it.
func (s *Seeds) remove(guest string, ok func(*seed) bool) *seed {
	s.mu.Lock()
	defer s.mu.Unlock()
	held := s.held[guest]
	if held == nil || !ok(held) {
		return nil
	}
	delete(s.held, guest)
	return held
}

// Take returns the guest's seed, which the caller must close. It returns nil if there is none or its QEMU still exists.
func (s *Seeds) Take(guest string) *os.File {
	taken := s.remove(guest, (*seed).orphaned)
	if taken == nil {
		return nil
	}
	unix.Close(taken.owner)
	return taken.file
}

// ReleaseAll closes all seeds.
func (s *Seeds) ReleaseAll() {
	s.mu.Lock()
	held := s.held
	s.held = nil
	s.mu.Unlock()
	for _, seed := range held {
		seed.close()
	}
}

// MiB returns the memory that ReleaseAll would free.
func (s *Seeds) MiB() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, seed := range s.held {
		var about unix.Stat_t
		if seed.orphaned() && unix.Fstat(int(seed.file.Fd()), &about) == nil {
			n += int(about.Blocks * statBlock >> 20)
		}
	}
	return n
}

// Consume reads consecutive pages and then frees their memory.
func (m *File) Consume(offset uint64, pages []byte) error {
	if err := m.Read(offset, pages); err != nil {
		return err
	}
	// If this fails, Close frees the memory.
	_ = unix.Fallocate(int(m.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(offset),
		int64(len(pages)))
	return nil
}
