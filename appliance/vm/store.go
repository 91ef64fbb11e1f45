//go:build linux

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

// Store holds the state that all hypervisor drivers need: the spec of each guest, and a directory for each
// instance. The directories do not survive a reboot.
type Store struct {
	RunDir string
	// Specs holds the spec of every guest that runs or may run here, keyed by name. Once the Store is in use, access
	// it only through Spec, AllSpecs and SetSpecs.
	Specs map[string]Spec

	specs sync.RWMutex // guards Specs
}

// ErrUnknownGuest is the error of work that needs the spec of a guest that has none.
var ErrUnknownGuest = errors.New("the guest is not in this host's configuration")

// Spec returns the spec of the named guest, and whether the guest is known.
func (s *Store) Spec(guest string) (Spec, bool) {
	s.specs.RLock()
	defer s.specs.RUnlock()
	spec, known := s.Specs[guest]
	return spec, known
}

// AllSpecs returns the specs of all guests, keyed by name. The caller must not modify the map.
func (s *Store) AllSpecs() map[string]Spec {
	s.specs.RLock()
	defer s.specs.RUnlock()
	return s.Specs
}

// SetSpecs replaces all specs. The caller must not modify the map afterwards.
func (s *Store) SetSpecs(specs map[string]Spec) {
	s.specs.Lock()
	defer s.specs.Unlock()
	s.Specs = specs
}

// Root returns the directory that contains the directories of all instances.
func (s *Store) Root() string { return filepath.Join(s.RunDir, "g") }

// Dir returns the directory of an instance.
func (s *Store) Dir(guest string, epoch uint64) string {
	return filepath.Join(s.Root(), fmt.Sprintf("%s.%d", guest, epoch))
}

// ParseDir parses the base name of an instance's directory into the guest and the epoch.
func ParseDir(base string) (guest string, epoch uint64, ok bool) {
	i := strings.LastIndexByte(base, '.')
	if i < 1 {
		return "", 0, false
	}
	epoch, err := strconv.ParseUint(base[i+1:], 10, 64)
	return base[:i], epoch, err == nil
}

// Names of the empty marker files in an instance's directory.
const (
	IncomingFlag = "incoming"
	isolatedFlag = "isolated"
	aloneFlag    = "alone"
)

// Instance returns an Instance filled in from its marker files. It does not check that the instance is alive.
func (s *Store) Instance(guest string, epoch uint64) Instance {
	c := Instance{Guest: guest, Epoch: epoch, Dir: s.Dir(guest, epoch)}
	_, err := os.Lstat(filepath.Join(c.Dir, IncomingFlag))
	c.Incoming = err == nil
	_, err = os.Lstat(filepath.Join(c.Dir, isolatedFlag))
	c.RunsIsolated = err == nil
	_, err = os.Lstat(filepath.Join(c.Dir, aloneFlag))
	c.StartedAlone = err == nil
	return c
}

// MarkIncoming marks the instance as the destination of a move.
func (s *Store) MarkIncoming(guest string, epoch uint64) error {
	return os.WriteFile(filepath.Join(s.Dir(guest, epoch), IncomingFlag), nil, 0o600)
}

// MarkAlone creates a marker file in the instance directory dir if the spec has Alone set, which means that the host
// starts the guest without a quorum. Call it before starting the instance, because a host without a lease kills
// instances that lack the marker.
func MarkAlone(s Spec, dir string) error {
	if !s.Alone {
		return nil
	}
	return errors.Join(os.WriteFile(filepath.Join(dir, isolatedFlag), nil, 0o600),
		os.WriteFile(filepath.Join(dir, aloneFlag), nil, 0o600))
}

// MarkRan records that an instance that was created to receive a move has now run. It removes the marker file that
// MarkIncoming created.
func (s *Store) MarkRan(guest string, epoch uint64) error {
	err := os.Remove(filepath.Join(s.Dir(guest, epoch), IncomingFlag))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("record that guest %s has run: %w", guest, err)
	}
	return nil
}

// SetIsolation records whether the instance may keep running without a lease. The marker is a file, so that a
// restarted daemon knows the setting even if it cannot reach any other host.
func (s *Store) SetIsolation(guest string, epoch uint64, run bool) error {
	path := filepath.Join(s.Dir(guest, epoch), isolatedFlag)
	var err error
	if run {
		err = os.WriteFile(path, nil, 0o600)
	} else if err = os.Remove(path); errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil {
		return fmt.Errorf("record the failover policy of guest %s: %w", guest, err)
	}
	return nil
}

// DaemonSocket returns the path of the instance's QMP socket for the daemon. It serves one client at a time, so
// callers must disconnect within milliseconds.
func (s *Store) DaemonSocket(guest string, epoch uint64) string {
	return filepath.Join(s.Dir(guest, epoch), DaemonSocket)
}

// ReplicaSocket returns the path of the socket through which the instance's QEMU reaches the replica of a disk.
func (s *Store) ReplicaSocket(guest string, epoch uint64, node string) string {
	return filepath.Join(s.Dir(guest, epoch), node+".sock")
}

// Names of the sockets in an instance's directory.
const (
	DaemonSocket    = "qmp.sock"
	MoveSocket      = "move.sock"
	EventSocket     = "events.sock"
	AgentSocket     = "agent.sock"
	HeartbeatSocket = "heartbeat.sock"
)

// AgentSocket returns the path of the instance's guest agent socket, which exists only if the guest has an agent port.
func (s *Store) AgentSocket(guest string, epoch uint64) string {
	return filepath.Join(s.Dir(guest, epoch), AgentSocket)
}

// MoveSocket returns the path of the instance's QMP socket that is reserved for the migrator.
func (s *Store) MoveSocket(guest string, epoch uint64) string {
	return filepath.Join(s.Dir(guest, epoch), MoveSocket)
}

// HeartbeatSocket returns the path of the socket from which the daemon reads the instance's heartbeats.
func (s *Store) HeartbeatSocket(guest string, epoch uint64) string {
	return filepath.Join(s.Dir(guest, epoch), HeartbeatSocket)
}

// PortTap returns the name of the tap for an instance's i-th port, given the base name of the instance's directory.
func PortTap(instanceDir string, i int) string {
	if i == 0 {
		return TapName(instanceDir)
	}
	return TapName(instanceDir + "/" + strconv.Itoa(i))
}

// Tap returns the name of the tap for an instance's i-th port. The tap exists from Start until QEMU exits.
func (s *Store) Tap(guest string, epoch uint64, i int) string {
	return PortTap(filepath.Base(s.Dir(guest, epoch)), i)
}

// TapName derives a tap name from the name of an instance's directory, so two instances never share a tap.
func TapName(instanceDir string) string {
	return fmt.Sprintf("tap%08x", crc32.ChecksumIEEE([]byte(instanceDir)))
}
