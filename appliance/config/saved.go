package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"bumpless/appliance/host/atomicfile"
)

const (
	savedName      = "config.json"
	savedVersion   = 1
	maxSaved       = 8 * maxFile // JSON escaping can turn one byte into six
	lastGoodSuffix = ".last-good"
)

// LoadLocal reads the host file at path. If that fails and a last good copy exists next to it, LoadLocal
// returns the copy, and the failure as problem. It returns err only if neither can be used.
func LoadLocal(path string) (l Local, problem, err error) {
	if l, problem = readLocal(path); problem == nil {
		return l, nil, nil
	}
	if l, err := readLocal(path + lastGoodSuffix); err == nil {
		return l, problem, nil
	}
	if errors.Is(problem, fs.ErrNotExist) {
		problem = fmt.Errorf("%w: on a new host, run `bumpless site create NAME` or `bumpless site join TOKEN`; "+
			"elsewhere, pass --site FILE", problem)
	}
	return Local{}, nil, problem
}

func readLocal(path string) (Local, error) {
	b, err := readAtMost(path, maxFile)
	if err != nil {
		return Local{}, fmt.Errorf("read the host file: %w", err)
	}
	return ParseLocal(path, b)
}

// readAtMost reads up to limit+1 bytes, so that the caller can detect a file that is too large.
func readAtMost(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, limit+1))
}

// Write writes the host file at path, and its last good copy.
func (l Local) Write(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return errors.Join(atomicfile.Write(path, l.YAML(), 0o644), l.KeepAsLastGood(path))
}

// KeepAsLastGood stores l as the last good copy of the host file at path, unless the copy is up to date.
func (l Local) KeepAsLastGood(path string) error {
	if old, err := readAtMost(path+lastGoodSuffix, maxFile); err == nil && bytes.Equal(old, l.YAML()) {
		return nil
	}
	return atomicfile.Write(path+lastGoodSuffix, l.YAML(), 0o644)
}

// Saved is the last configuration that a host applied. With it the daemon starts without a quorum.
type Saved struct {
	// Site is the configuration. Its Revision is 0 until the host has applied the cluster's configuration.
	Site Site
	// LogID identifies the Raft log that the configuration came from. ReplacedLogs identifies the earlier Raft logs
	// that were discarded when the cluster was recovered after a loss of quorum. Revision numbers from different logs
	// cannot be compared.
	LogID        string
	ReplacedLogs []string
	// Verified is what a server has signed about the configuration. Only package daemon/cluster/siteconfig reads it.
	Verified json.RawMessage
}

// savedFile is the format of Saved on disk.
type savedFile struct {
	Version      int             `json:"version"`
	LogID        string          `json:"log_id,omitempty"`
	ReplacedLogs []string        `json:"replaced_logs,omitempty"`
	Site         string          `json:"site"`
	Verified     json.RawMessage `json:"verified,omitempty"`
}

// Write stores the configuration in dir, atomically. Only root can read it, because it contains
// password hashes.
func (s Saved) Write(dir string) error {
	b, err := json.Marshal(savedFile{savedVersion, s.LogID, s.ReplacedLogs, string(s.Site.YAML()), s.Verified})
	if err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err == nil {
		err = atomicfile.Write(filepath.Join(dir, savedName), b, 0o600)
	}
	if err != nil {
		return fmt.Errorf("save the configuration: %w", err)
	}
	return nil
}

// Save stores the configuration in the host's run and state directories. The first copy lets a daemon
// restart while the disk is full or has failed; the second survives a reboot.
func (l Local) Save(s Saved) error { return errors.Join(s.Write(l.RunDir), s.Write(l.StateDir)) }

// Saved returns the host's last applied configuration. The error wraps fs.ErrNotExist if it has none.
func (l Local) Saved() (s Saved, err error) {
	for _, dir := range []string{l.RunDir, l.StateDir} {
		path := filepath.Join(dir, savedName)
		var b []byte
		if b, err = readAtMost(path, maxSaved); err != nil {
			continue
		}
		if s, err = parseSaved(path, b); err == nil {
			s.Site = s.Site.On(l)
			return s, nil
		}
	}
	return Saved{}, fmt.Errorf("read the saved configuration: %w", err)
}

func parseSaved(name string, b []byte) (Saved, error) {
	var f savedFile
	if len(b) > maxSaved {
		return Saved{}, fmt.Errorf("%s has more than %d bytes", name, maxSaved)
	}
	if err := json.Unmarshal(b, &f); err != nil {
		return Saved{}, fmt.Errorf("%s: %w", name, err)
	}
	if f.Version != savedVersion {
		return Saved{}, fmt.Errorf("%s has version %d; this release reads version %d", name, f.Version, savedVersion)
	}
	site, err := Parse(name, []byte(f.Site))
	return Saved{Site: site, LogID: f.LogID, ReplacedLogs: f.ReplacedLogs, Verified: f.Verified}, err
}

// ErrAlreadyMember is returned by Setup for a host that has applied a configuration from the cluster.
var ErrAlreadyMember = errors.New("this host already has the cluster's configuration")

// Setup prepares a host for its first start: it writes the host file at path, and saves s as the
// initial configuration. The first leader of a new cluster commits its initial configuration as
// revision 1; every other host replaces its own by the cluster's. Setup changes
// nothing on a host that has the cluster's configuration, and returns ErrAlreadyMember.
func (s Saved) Setup(path string) error {
	site := s.Site
	l := site.Local()
	if old, err := l.Saved(); err == nil && old.Site.Revision > 0 {
		return fmt.Errorf("%w (revision %d)", ErrAlreadyMember, old.Site.Revision)
	}
	site.Revision = 0
	if _, err := Parse("in canonical form", site.YAML()); err != nil {
		return fmt.Errorf("the daemon could not read this configuration back: %w", WithoutPositions(err))
	}
	if err := l.Save(Saved{Site: site, Verified: s.Verified}); err != nil {
		return err
	}
	return l.Write(path)
}
