// Package outbox enters the changes of the site's alarms into a trail. It serves that trail, the audit trail and the
// system log to the front ends that send them out of the site, by the protocol of package feed.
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

	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/frontend/feed"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

const (
	positionsFile = "outbox.json"
	// maxFileBytes bounds positionsFile. It is several times the size of the alarms that all hosts can report.
	maxFileBytes = 32 << 20
	saveInterval = time.Second
)

// Outbox holds the positions of one host's receivers. It is safe for concurrent use.
type Outbox struct {
	// Alarms has an entry for each change of an alarm. It is apart from the audit trail, which an alarm that keeps
	// coming and going would otherwise fill.
	Alarms *trail.Trail

	path      string // of positionsFile
	trail     *trail.Trail
	systemLog systemLog
	log       *slog.Logger
	started   time.Time
	saved     []byte // the content of the file; only save uses it

	mu        sync.Mutex
	standing  map[replicated.AlarmKey]standing
	receivers map[string]*receiver // by the name of the front end
}

// receiver is how far the receiver of one front end has come.
type receiver struct {
	// Address identifies the receiver.
	Address string `json:"address"`
	// Joined is the number of the last change of an alarm before the receiver was configured.
	Joined    uint64        `json:"joined"`
	Confirmed feed.Position `json:"confirmed"`
}

// positions is the content of positionsFile. If it is lost, some entries are sent twice.
type positions struct {
	Receivers map[string]receiver `json:"receivers"`
	// Trail is an entry of the audit trail that is at least as new as each position.
	Trail trail.Head `json:"trail"`
	// Standing describes the alarms that stood after the entry Alarms of their trail.
	Standing []feed.Change `json:"standing"`
	Alarms   trail.Head    `json:"alarms"`
}

// Open returns the outbox in dir. logPath is the system log, which need not exist. Open does not fail: without its
// files, the outbox starts empty.
func Open(dir string, t *trail.Trail, logPath string, log *slog.Logger) *Outbox {
	o := &Outbox{
		Alarms: trail.OpenRing(filepath.Join(dir, "alarms"), t.Host(), alarmTrailBytes),
		path:   filepath.Join(dir, positionsFile), trail: t, systemLog: systemLog(logPath), log: log, started: time.Now(),
		standing: map[replicated.AlarmKey]standing{}, receivers: map[string]*receiver{},
	}
	saved, err := readPositions(o.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read the outbox's positions; some entries will be repeated or missing", "error", err)
		saved = positions{}
	}
	holds, _ := t.Holds(saved.Trail) // an unreadable trail has its own alarm, and is sent again
	newest := o.Alarms.Status().Last.Number
	for name, r := range saved.Receivers {
		if !holds {
			r.Confirmed.Audit = 0 // the trail uses the lost numbers again
		}
		r.Joined, r.Confirmed.Alarm = min(r.Joined, newest), min(r.Confirmed.Alarm, newest)
		o.receivers[name] = &r
	}
	if holds, _ := o.Alarms.Holds(saved.Alarms); !holds {
		for _, c := range saved.Standing {
			o.enter(c.State, c.Alarm) // so that the receivers still see these alarms clear
		}
		return o
	}
	o.apply(saved.Standing...)
	for lines := o.Alarms.After(saved.Alarms.Number); len(lines) > 0; lines = o.Alarms.After(lines[len(lines)-1].Number) {
		o.apply(changesIn(lines)...)
	}
	return o
}

func readPositions(path string) (p positions, err error) {
	f, err := os.Open(path)
	if err != nil {
		return p, err
	}
	defer f.Close()
	err = json.NewDecoder(io.LimitReader(f, maxFileBytes)).Decode(&p)
	return p, err
}

// Run writes the trail of alarms and the positions to disk until ctx ends.
func (o *Outbox) Run(ctx context.Context) {
	var writer sync.WaitGroup
	writer.Go(func() { o.Alarms.Run(ctx) })
	for running, failing := true, false; running; {
		if running = clock.Tick(ctx, saveInterval); !running {
			writer.Wait()
		}
		err := o.save(ctx)
		if err != nil && !failing { // the audit trail's alarm covers the disk
			o.log.Warn("cannot save the outbox; a restart of the daemon would lose changes of alarms", "error", err)
		}
		failing = err != nil
	}
}

func (o *Outbox) save(ctx context.Context) error {
	head := o.trail.Status().Stored
	saved := positions{Receivers: map[string]receiver{}}
	o.mu.Lock()
	for name, r := range o.receivers {
		copied := *r
		if copied.Confirmed.Audit = min(r.Confirmed.Audit, head.Number); copied.Confirmed.Audit > 0 {
			saved.Trail = head
		}
		saved.Receivers[name] = copied
	}
	o.mu.Unlock()
	saved.Standing, saved.Alarms = o.standingChanges()
	o.Alarms.Flush(ctx)
	text, _ := json.Marshal(saved) // it has only strings and numbers
	if !bytes.Equal(text, o.saved) {
		if err := atomicfile.Write(o.path, text, 0o600); err != nil {
			return err
		}
		o.saved = text
	}
	return o.Alarms.Status().Err
}
