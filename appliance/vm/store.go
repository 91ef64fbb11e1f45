package vm

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

// Store has what any hypervisor's runner keeps of its guests: what they are made of, and a
// directory for each copy, which does not outlive the host.
type Store struct {
	RunDir string
	// Specs of the copies that exist or may be made, by guest. Once the Store is in use
	// they are read by Spec and AllSpecs, and changed by SetSpecs.
	Specs map[string]Spec

	specs sync.RWMutex // guards Specs
}

// Spec of a guest.
func (s *Store) Spec(guest string) (Spec, bool) {
	s.specs.RLock()
	defer s.specs.RUnlock()
	spec, known := s.Specs[guest]
	return spec, known
}

// AllSpecs by guest. The map is not to be written.
func (s *Store) AllSpecs() map[string]Spec {
	s.specs.RLock()
	defer s.specs.RUnlock()
	return s.Specs
}

// SetSpecs replaces all. The map is not to be written afterwards.
func (s *Store) SetSpecs(specs map[string]Spec) {
	s.specs.Lock()
	defer s.specs.Unlock()
	s.Specs = specs
}

func (s *Store) Root() string { return filepath.Join(s.RunDir, "g") }

// Dir of a copy.
func (s *Store) Dir(guest string, epoch uint64) string {
	return filepath.Join(s.Root(), fmt.Sprintf("%s.%d", guest, epoch))
}

// ParseDir undoes the base name of Dir.
func ParseDir(base string) (guest string, epoch uint64, ok bool) {
	i := strings.LastIndexByte(base, '.')
	if i < 1 {
		return "", 0, false
	}
	epoch, err := strconv.ParseUint(base[i+1:], 10, 64)
	return base[:i], epoch, err == nil
}

// Marks of a copy are empty files in its directory.
const (
	IncomingFlag = "incoming"
	isolatedFlag = "isolated"
)

// Instance as its marks describe it. Whether it lives its hypervisor says.
func (s *Store) Instance(guest string, epoch uint64) Instance {
	c := Instance{Guest: guest, Epoch: epoch, Dir: s.Dir(guest, epoch)}
	_, err := os.Lstat(filepath.Join(c.Dir, IncomingFlag))
	c.Incoming = err == nil
	_, err = os.Lstat(filepath.Join(c.Dir, isolatedFlag))
	c.RunsIsolated = err == nil
	return c
}

// MarkIncoming notes that a move is to bring the copy.
func (s *Store) MarkIncoming(guest string, epoch uint64) error {
	return os.WriteFile(filepath.Join(s.Dir(guest, epoch), IncomingFlag), nil, 0o600)
}

// MarkRan notes that the copy runs, or ran: from now on it is not incoming.
func (s *Store) MarkRan(guest string, epoch uint64) error {
	err := os.Remove(filepath.Join(s.Dir(guest, epoch), IncomingFlag))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("note that guest %s ran: %w", guest, err)
	}
	return nil
}

// MarkIsolation notes whether the copy may run on without a lease. The mark lies beside
// the copy, so that a daemon which begins anew, and reaches nobody, knows it.
func (s *Store) MarkIsolation(guest string, epoch uint64, run bool) error {
	path := filepath.Join(s.Dir(guest, epoch), isolatedFlag)
	var err error
	if run {
		err = os.WriteFile(path, nil, 0o600)
	} else if err = os.Remove(path); errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil {
		return fmt.Errorf("note what guest %s does in isolation: %w", guest, err)
	}
	return nil
}

// DaemonSocket is the monitor of a copy that the daemon uses, one command at a time: it must be
// free again within milliseconds.
func (s *Store) DaemonSocket(guest string, epoch uint64) string {
	return filepath.Join(s.Dir(guest, epoch), DaemonSocket)
}

// ReplicaSocket is where a copy's QEMU finds the second copy of a disk.
func (s *Store) ReplicaSocket(guest string, epoch uint64, node string) string {
	return filepath.Join(s.Dir(guest, epoch), node+".sock")
}

// Files of a copy's directory.
const (
	DaemonSocket    = "qmp.sock"
	MoveSocket      = "move.sock"
	AgentSocket     = "agent.sock"
	HeartbeatSocket = "heartbeat.sock"
)

// AgentSocket is the port of a copy's guest agent, if it has one.
func (s *Store) AgentSocket(guest string, epoch uint64) string {
	return filepath.Join(s.Dir(guest, epoch), AgentSocket)
}

// MoveSocket is the monitor of a copy that a gateway may use.
func (s *Store) MoveSocket(guest string, epoch uint64) string {
	return filepath.Join(s.Dir(guest, epoch), MoveSocket)
}

// HeartbeatSocket is where the daemon reads what a copy writes to its HeartbeatPort.
func (s *Store) HeartbeatSocket(guest string, epoch uint64) string {
	return filepath.Join(s.Dir(guest, epoch), HeartbeatSocket)
}

// PortTap is the interface of a copy's i-th port.
func PortTap(copyDir string, i int) string {
	if i == 0 {
		return TapName(copyDir)
	}
	return TapName(copyDir + "/" + strconv.Itoa(i))
}

// Tap is the name of the interface of a copy's i-th port, which is there from Start on for as
// long as its QEMU lives.
func (s *Store) Tap(guest string, epoch uint64, i int) string {
	return PortTap(filepath.Base(s.Dir(guest, epoch)), i)
}

// tapName is the name of a copy's tap: two copies of a guest never share one.
func TapName(copyDir string) string {
	return fmt.Sprintf("tap%08x", crc32.ChecksumIEEE([]byte(copyDir)))
}
