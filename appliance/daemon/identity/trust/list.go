package trust

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"bumpless/appliance/host/atomicfile"
	"bumpless/ha/replicated"
)

// FileName is the name of the file in state_dir that has the members and the revocations.
const FileName = "trust.json"

const (
	version = 1
	// maxRevoked leaves room for the revocations of earlier Raft logs beside those in the cluster state.
	maxRevoked   = 2 * replicated.MaxRevoked
	maxFileBytes = 8 << 20 // maxRevoked names of replicated.MaxText bytes, escaped
	// retryInterval separates attempts to save the list, or to commit a certificate.
	retryInterval = time.Second
)

// list is the content of the file. It is never modified in place.
type list struct {
	Version int `json:"version"`
	// Site and Index identify the cluster state that Members was taken from.
	Site    replicated.Site            `json:"site"`
	Index   uint64                     `json:"index"`
	Members map[string]replicated.Role `json:"members"`
	Revoked replicated.Revocations     `json:"revoked"`
	// Renewals has the newest renewal that this host has seen of each certificate, by serial number.
	Renewals map[string]uint64 `json:"renewals,omitempty"`
}

// after returns the list that includes what state knows.
func (l list) after(state replicated.State) list {
	for _, r := range state.Revocations {
		l.Revoked = l.Revoked.With(r)
	}
	l.Revoked = l.Revoked[max(0, len(l.Revoked)-maxRevoked):]
	if state.Config.Revision == 0 || !state.Supersedes(replicated.State{Site: l.Site, Index: l.Index}) {
		return l
	}
	l.Site, l.Index, l.Members = state.Site, state.Index, map[string]replicated.Role{}
	for name, h := range state.Hosts {
		if state.IsMember(name) {
			l.Members[name] = h.Role
		}
	}
	return l
}

// load returns the list in the file at path, or an empty list if there is no file.
func load(path string) (list, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return list{}, nil
	} else if err != nil {
		return list{}, err
	}
	defer f.Close()
	l, err := parse(f)
	if err != nil {
		return list{}, fmt.Errorf("read %s: %w", path, err)
	}
	return l, nil
}

func parse(r io.Reader) (l list, err error) {
	if err := json.NewDecoder(io.LimitReader(r, maxFileBytes)).Decode(&l); err != nil {
		return l, err
	}
	if l.Version != version || len(l.Members) > replicated.MaxHosts || len(l.Revoked) > maxRevoked {
		return l, fmt.Errorf("version %d with %d members and %d revocations; want version %d, and at most %d and %d",
			l.Version, len(l.Members), len(l.Revoked), version, replicated.MaxHosts, maxRevoked)
	}
	return l, nil
}

// Save writes each change of the list to the disk, until ctx ends. A failure raises an alarm.
func (s *Store) Save(ctx context.Context) error {
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			if len(s.unsaved) > 0 {
				return s.write()
			}
			return nil
		case <-s.unsaved:
		case <-retry:
		}
		if err := s.write(); err != nil {
			s.alarm("this host cannot save the site's members and revocations: %v", err)
			retry = time.After(retryInterval)
		} else {
			s.alarms.Set("trust")
		}
	}
}

func (s *Store) write() error {
	l := s.current()
	l.Version = version
	b, err := json.Marshal(l)
	if err = errors.Join(err, os.MkdirAll(filepath.Dir(s.path), 0o700)); err != nil {
		return err
	}
	return atomicfile.Write(s.path, b, 0o600)
}
