package accounts

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/config"
	"bumpless/appliance/host/atomicfile"
)

const (
	countsFile    = "logins.json"
	countsVersion = 1
	maxCountsSize = 64 << 10 // bytes; 64 accounts take 15 KiB
	// lockPatience bounds the wait for the other process that uses the file. The daemon may hang while it has the lock.
	lockPatience = 2 * time.Second
)

// counts stores the wrong passwords of each account in a file. If the file cannot be used, it counts in memory, because
// a full disk must neither prevent a login nor allow unlimited guessing.
type counts struct {
	dir     string
	log     *slog.Logger
	all     map[string]tries // by keyOf
	unsaved bool             // all is newer than the file
}

type countsFormat struct {
	Version  int              `json:"version"`
	Accounts map[string]tries `json:"accounts"`
}

// place is where a password was entered. Each place has its own counts.
type place string

const (
	atConsole   place = "console"
	fromNetwork place = "network"
)

// keyOf returns the key of an account at a place. It changes with the password, so a new password ends a lock.
func keyOf(u config.User, at place) string {
	sum := sha256.Sum256([]byte(u.Password))
	return fmt.Sprintf("%s %x %s", u.Name, sum[:8], at)
}

// update reads the counts of users, passes them to change, and saves the result.
func (c *counts) update(users []config.User, change func(map[string]tries)) {
	path := filepath.Join(c.dir, countsFile)
	lock, lockErr := lockFile(path + ".lock")
	if lockErr == nil {
		defer lock.Close()
	}
	saved, readErr := readCounts(path)
	if readErr == nil && !c.unsaved {
		c.all = saved
	}
	kept := map[string]tries{}
	for _, u := range users {
		for _, at := range []place{atConsole, fromNetwork} {
			if t, has := c.all[keyOf(u, at)]; has {
				kept[keyOf(u, at)] = t
			}
		}
	}
	change(kept)
	text, err := json.Marshal(countsFormat{countsVersion, kept})
	if err == nil {
		err = atomicfile.Write(path, text, 0o600)
	}
	c.all, c.unsaved = kept, err != nil
	if err := errors.Join(lockErr, readErr, err); err != nil {
		c.log.Error("cannot use the file of wrong passwords; a restart may end the locks of accounts", "error", err)
	}
}

// lockFile takes an exclusive lock, which lasts until the file is closed.
func lockFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	for end := time.Now().Add(lockPatience); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err == nil {
			return f, nil
		}
	}
	f.Close()
	return nil, fmt.Errorf("lock %s: %w", path, err)
}

func readCounts(path string) (map[string]tries, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	all, err := parseCounts(f)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return all, nil
}

func parseCounts(r io.Reader) (map[string]tries, error) {
	var f countsFormat
	if err := json.NewDecoder(io.LimitReader(r, maxCountsSize)).Decode(&f); err != nil {
		return nil, err
	}
	if f.Version != countsVersion {
		return nil, fmt.Errorf("the file has version %d; want %d", f.Version, countsVersion)
	}
	return f.Accounts, nil
}
