package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"
)

const (
	lockRenewal = time.Minute
	// lockExpiry is the age at which a lock is ignored, because its host has probably failed.
	lockExpiry = 15 * time.Minute
)

// lock keeps one host from deleting the blobs that another host is about to list in an index. Each host writes its own
// file and then reads the others, so two hosts can both be refused but cannot both succeed.
type lock struct {
	store   Store
	owner   string
	renewed time.Time
}

// takeLock replaces a lock that the same owner has left behind.
func takeLock(s Store, owner string) (*lock, error) {
	l := &lock{store: s, owner: owner}
	if err := l.renew(); err != nil {
		l.release()
		return nil, err
	}
	return l, nil
}

func (l *lock) file() string { return "locks/" + hash([]byte(l.owner)) }

// renew rewrites the lock if that is due. It fails if another host holds the lock.
func (l *lock) renew() error {
	if time.Since(l.renewed) < lockRenewal {
		return nil
	}
	now := time.Now()
	if err := l.store.Write(l.file(), []byte(now.UTC().Format(time.RFC3339)+" "+l.owner)); err != nil {
		return err
	}
	files, err := l.store.List("locks")
	if err != nil {
		return err
	}
	for _, f := range files {
		if "locks/"+f.Name() == l.file() || !validHash.MatchString(f.Name()) {
			continue
		}
		text, err := l.store.Read("locks/"+f.Name(), 256)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrDamaged) {
			return err
		}
		when, owner, _ := strings.Cut(string(text), " ")
		if at, err := time.Parse(time.RFC3339, when); err == nil && now.Sub(at).Abs() < lockExpiry {
			return fmt.Errorf("another backup is being written there, by %q: try again when it has ended, "+
				"or %v after its host has failed", owner, lockExpiry)
		}
	}
	l.renewed = now
	return nil
}

// release ignores an error, because the lock expires.
func (l *lock) release() { _ = l.store.Remove(l.file()) }
