package moves

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"

	"bumpless/migrate/supervise"
)

// migratorProcess is this host's migrator for one move or standby. It stays in the daemon's session. If the
// daemon exits, the process aborts the move, unless the guest has already been handed over to the destination.
type migratorProcess struct {
	*supervise.Migrator
	// arrival tracks whether the incoming guest has resumed. It is nil on the source.
	arrival *supervise.Completion
	// blocked is true if stopping the guest was refused for a temporary reason.
	blocked atomic.Bool

	mu         sync.Mutex
	supervised *supervision // nil while the process keeps a standby
	ended      bool         // the process has exited
	standby    sourceStandby
}

// spawnMigrator starts a migrator, which then waits for its configuration.
func spawnMigrator(binary, role, moveDir string, seed *os.File) (*migratorProcess, error) {
	g, err := supervise.Start(binary, role, moveDir, supervise.WithSeed(seed))
	if err != nil {
		return nil, err
	}
	// If the host runs out of memory, the kernel must end a move and not a guest. Without this, the move still works.
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", g.Cmd.Process.Pid), []byte("1000"), 0)
	if err := writePID(filepath.Join(moveDir, role+".pid"), g.Cmd.Process.Pid); err != nil {
		g.End()
		return nil, fmt.Errorf("start the %s migration process: %w", role, err)
	}
	return &migratorProcess{Migrator: g}, nil
}

func writePID(path string, pid int) error {
	return os.WriteFile(path, []byte(strconv.Itoa(pid)+"\n"), 0o600)
}
