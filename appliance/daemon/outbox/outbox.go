// Package outbox keeps the records that a host sends out of the site until their receivers have them, and serves them
// to the front ends by the protocol of package feed.
//
//	outbox.go      the files, and the position of each receiver
//	journal.go     the numbered changes of the site's alarms
//	systemlog.go   reading an appliance's system log
//	serve.go       the batches for one front end
//
// A receiver has a position in each stream and no queue of its own. So an outage costs no memory, and one receiver does
// not delay another. No other part of the daemon waits for the outbox's disk.
package outbox

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/audit/trail"
	"bumpless/appliance/frontend/feed"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/host/clock"
)

const (
	journalFile   = "alarm-changes.log"
	positionsFile = "outbox.json"
	// maxFileBytes is several times the size of a full journal.
	maxFileBytes = 32 << 20
	saveInterval = time.Second
)

// Outbox holds the records of one host. It is safe for concurrent use.
type Outbox struct {
	dir       string
	trail     *trail.Trail
	systemLog systemLog
	log       *slog.Logger
	started   time.Time

	mu        sync.Mutex
	journal   *journal
	changed   chan struct{}        // closed and replaced when the journal grows
	receivers map[string]*receiver // by the name of the front end

	// Only save uses these fields.
	stored         uint64 // the number of the newest change on disk
	lines          int    // the number of changes that this daemon has written to the file, or 0 after an error
	savedPositions []byte
}

// receiver is how far the receiver of one front end has come.
type receiver struct {
	// Address identifies the receiver.
	Address string `json:"address"`
	// Joined is the number of the last change of an alarm before the receiver was configured.
	Joined    uint64        `json:"joined"`
	Confirmed feed.Position `json:"confirmed"`
}

// positions is the content of positionsFile. If it is lost, some records are sent twice.
type positions struct {
	Receivers map[string]receiver `json:"receivers"`
	// Trail is an entry of the audit trail that is at least as new as each position.
	Trail trail.Head `json:"trail"`
}

// Open returns the outbox in dir. logPath is the system log, which need not exist. Open does not fail: without its
// files, the outbox starts empty.
func Open(dir string, t *trail.Trail, logPath string, log *slog.Logger) *Outbox {
	o := &Outbox{
		dir: dir, trail: t, systemLog: systemLog(logPath), log: log, started: time.Now(),
		changed: make(chan struct{}), receivers: map[string]*receiver{},
	}
	o.journal = parseJournal(o.readFile(journalFile))
	o.stored = o.journal.last()
	var saved positions
	if text := o.readFile(positionsFile); len(text) > 0 && json.Unmarshal(text, &saved) != nil {
		log.Warn("the outbox's positions are damaged; some records will be sent again")
		saved = positions{}
	}
	holds, _ := t.Holds(saved.Trail) // an unreadable trail has its own alarm, and is sent again
	for name, r := range saved.Receivers {
		if !holds {
			r.Confirmed.Audit = 0 // the trail uses the lost numbers again
		}
		r.Joined, r.Confirmed.Alarm = min(r.Joined, o.stored), min(r.Confirmed.Alarm, o.stored)
		o.receivers[name] = &r
	}
	return o
}

func (o *Outbox) readFile(name string) (text []byte) {
	f, err := os.Open(filepath.Join(o.dir, name))
	if err == nil {
		defer f.Close()
		text, err = io.ReadAll(io.LimitReader(f, maxFileBytes))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.log.Warn("cannot read a file of the outbox; some records will be repeated or missing", "error", err)
	}
	return text
}

// Update records how the site's alarms have changed. list includes the hidden and the shelved alarms.
func (o *Outbox) Update(list []api.Alarm) {
	o.mu.Lock()
	defer o.mu.Unlock()
	before := o.journal.last()
	o.journal.update(list, time.Now(), time.Since(o.started))
	if o.journal.last() != before {
		o.journal.compact()
		close(o.changed)
		o.changed = make(chan struct{})
	}
}

// Run writes the journal and the positions to disk until ctx ends.
func (o *Outbox) Run(ctx context.Context) {
	changed := o.nextChange()
	for running, failing := true, false; running; {
		// A receiver gets a change at once. If the host then lost it, the receiver might never see that alarm clear.
		select {
		case <-changed:
		case <-time.After(time.Until(clock.NextTick(saveInterval))):
		case <-ctx.Done():
			running = false
		}
		changed = o.nextChange()
		err := o.save()
		if err != nil && !failing { // the audit trail's alarm covers the disk
			o.log.Warn("cannot save the outbox; a restart of the daemon would lose changes of alarms", "error", err)
		}
		failing = err != nil
	}
}

// nextChange returns a channel that is closed when the journal grows.
func (o *Outbox) nextChange() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.changed
}

func (o *Outbox) save() error {
	head := o.trail.Status().Stored
	saved := positions{Receivers: map[string]receiver{}}
	o.mu.Lock()
	changes, added, last := o.journal.changes, o.journal.after(o.stored), o.journal.last()
	for name, r := range o.receivers {
		copied := *r
		if copied.Confirmed.Audit = min(r.Confirmed.Audit, head.Number); copied.Confirmed.Audit > 0 {
			saved.Trail = head
		}
		saved.Receivers[name] = copied
	}
	o.mu.Unlock()

	if len(added) > 0 {
		path := filepath.Join(o.dir, journalFile)
		var err error
		if o.lines > 0 && o.lines+len(added) == len(changes) {
			err = appendFile(path, encode(added))
		} else { // the journal was compacted, or the file may end in a partial line
			err = atomicfile.Write(path, encode(changes), 0o600)
		}
		if o.lines = 0; err != nil {
			return err
		}
		o.stored, o.lines = last, len(changes)
	}
	text, _ := json.Marshal(saved) // it has only strings and numbers
	if len(saved.Receivers) == 0 || bytes.Equal(text, o.savedPositions) {
		return nil
	}
	if err := atomicfile.Write(filepath.Join(o.dir, positionsFile), text, 0o600); err != nil {
		return err
	}
	o.savedPositions = text
	return nil
}

func appendFile(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}
