package outbox

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/audit/trail"
	"bumpless/appliance/frontend/feed"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(dir string) *Outbox {
	return Open(dir, trail.Open(filepath.Join(dir, "audit"), "a", trail.Capacity), filepath.Join(dir, "system.log"),
		slog.New(slog.DiscardHandler))
}

func alarm(component string) api.Alarm {
	return api.NewAlarm(api.AlarmLANLost, api.Subject{Component: component}, "text")
}

func enter(o *Outbox, action string) {
	o.trail.Add(trail.Entry{Action: action, Result: trail.Done}, trail.Source{Name: "a", Trusted: true})
}

// stop writes everything to disk, as the daemon does when it stops.
func stop(t *testing.T, o *Outbox) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	o.trail.Run(ctx)
	must(t, o.save())
}

type reader struct {
	*feed.Client
	t   *testing.T
	end feed.Position
}

func subscribe(t *testing.T, o *Outbox, address string) *reader {
	ours, theirs := net.Pipe()
	done := make(chan error)
	go func() { done <- o.Serve(theirs, Subscription{Name: "test", Address: address, Logs: true}) }()
	t.Cleanup(func() { ours.Close(); <-done })
	r := &reader{Client: feed.NewClient(ours), t: t}
	var err error
	r.end, err = r.Rewind()
	must(t, err)
	return r
}

// rest reads until there are no more records, and returns a word for each.
func (r *reader) rest() string {
	var words []string
	for {
		b, err := r.Read()
		if must(r.t, err); b.End == r.end {
			return strings.Join(words, " ")
		}
		r.end = b.End
		for _, g := range b.Gaps {
			words = append(words, fmt.Sprintf("gap:%s:%d-%d", g.Stream, g.First, g.Last))
		}
		for _, c := range b.Alarms {
			words = append(words, fmt.Sprintf("%s:%s", c.State, c.Alarm.Subject))
		}
		for _, l := range b.Audit {
			words = append(words, l.Action)
		}
		words = append(words, b.Log...)
	}
}

func (r *reader) want(when, want string) {
	r.t.Helper()
	if got := r.rest(); got != want {
		r.t.Errorf("%s, the records are %.300q; want %q", when, got, want)
	}
}

func TestEachChangeOfAnAlarmIsRecordedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := open(t.TempDir())
		r := subscribe(t, o, "x")
		a := alarm("x")
		for i, step := range []struct {
			change func()
			want   string
		}{
			{func() { a.HiddenBy = "cause" }, ""},
			{func() { a.HiddenBy, a.Priority = "", api.PriorityLow }, "raised:x"},
			{func() { a.Text, a.Count = "other", 1 }, ""},
			{func() { a.Count = 2 }, "raised:x"},
			{func() { a.Priority = api.PriorityUrgent }, "raised:x"},
			{func() { a.Priority = api.PriorityHigh }, ""},
			{func() { a.Acknowledged = &api.Mark{By: "eva"} }, "acknowledged:x"},
			{func() { a.Shelved = &api.Mark{By: "eva"} }, "shelved:x"},
			{func() { a.Shelved = nil }, "unshelved:x"},
			{func() { a.HiddenBy = "cause" }, ""},
			{func() { a = alarm("y") }, "raised:y cleared:x"},
		} {
			step.change()
			o.Update([]api.Alarm{a})
			o.Update([]api.Alarm{a})
			r.want(fmt.Sprint("after step ", i), step.want)
		}
	})
}

func TestUnconfirmedRecordsSurviveARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		o := open(dir)
		r := subscribe(t, o, "x")
		o.Update([]api.Alarm{alarm("stays")})
		enter(o, "one")
		r.want("at first", "raised:stays one")
		must(t, r.Confirm(r.end))
		stop(t, o)
		o.Update([]api.Alarm{alarm("stays"), alarm("ends")})
		enter(o, "two")
		r.want("before the restart", "raised:ends two")
		stop(t, o)
		journal, err := os.OpenFile(filepath.Join(dir, journalFile), os.O_WRONLY|os.O_APPEND, 0)
		must(t, err)
		fmt.Fprint(journal, `{"number":3,"at`) // a power cut
		must(t, journal.Close())

		o = open(dir)
		r = subscribe(t, o, "x")
		o.Update(nil) // the new daemon knows nothing yet
		o.Update([]api.Alarm{alarm("stays")})
		r.want("after the restart", "raised:ends two")
		time.Sleep(settleTime + api.AlarmLANLost.Type().On)
		o.Update([]api.Alarm{alarm("stays")})
		r.want("when the daemon has settled", "cleared:ends")
		stop(t, o)
		subscribe(t, open(dir), "x").want("after another restart", "raised:ends cleared:ends two")
		subscribe(t, open(dir), "new").want("for a new receiver", "raised:stays one two")

		must(t, os.RemoveAll(filepath.Join(dir, "audit")))
		o = open(dir)
		enter(o, "renumbered")
		subscribe(t, o, "x").want("after the loss of the trail", "raised:ends cleared:ends renumbered")
	})
}

func TestAFloodOfAlarmsIsBoundedAndDisplacesNeitherAuditEntriesNorStandingAlarms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		o := open(dir)
		subscribe(t, o, "x")
		enter(o, "login")
		for i := range 3 * keptChanges {
			if o.Update([]api.Alarm{alarm("stands"), alarm(fmt.Sprint(i))}); i%500 == 0 {
				must(t, o.save())
			}
		}
		stop(t, o)
		got := subscribe(t, open(dir), "x").rest()
		if n := strings.Count(got, " "); n < keptChanges || n > 2*keptChanges+10 {
			t.Errorf("%d records are kept; want %d to %d", n, keptChanges, 2*keptChanges)
		}
		newest := fmt.Sprint("raised:", 3*keptChanges-1)
		for _, want := range []string{"gap:alarms:2-", " raised:stands ", " login ", newest} {
			if !strings.Contains(got, want) {
				t.Errorf("the records lack %q: %.200s", want, got)
			}
		}
	})
}

func TestTheSystemLogIsFollowedThroughItsRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := open(t.TempDir())
		write := func(suffix, text string) { must(t, os.WriteFile(string(o.systemLog)+suffix, []byte(text), 0o600)) }
		write("", "old\n")
		r := subscribe(t, o, "x")
		write("", "old\none\ntw")
		r.want("while a line is written", "one")
		write(".2", "old\none\ntwo\n")
		write(".1", "three\ncut")
		long := strings.Repeat("x", maxLogBytes)
		write("", "four\n"+long+"y\n")
		r.want("after two rotations", "two three cut four "+long+" y")
		write(".2", "seven\n")
		write(".1", "eight\n")
		write("", "nine\n")
		r.want("after the deletion of a file", "gap:log:0-0 seven eight nine")
	})
}

func FuzzParseJournal(f *testing.F) {
	f.Add(encode([]feed.Change{{Number: 1, State: feed.Raised, Alarm: alarm("x")}, {Number: 3, State: feed.Cleared}}))
	f.Fuzz(func(t *testing.T, text []byte) {
		j := parseJournal(text)
		last := j.last()
		if j.update([]api.Alarm{alarm("x")}, time.Now(), time.Hour); len(j.after(last)) != int(j.last()-last) {
			t.Errorf("the changes after %d are %v", last, j.after(last))
		}
	})
}

func FuzzServe(f *testing.F) {
	f.Add(append([]byte{byte(feed.Confirm)}, bytes.Repeat([]byte{0xff}, 32)...))
	f.Fuzz(func(t *testing.T, requests []byte) {
		synctest.Test(t, func(t *testing.T) {
			o := open(t.TempDir())
			err := o.Serve(struct {
				io.Reader
				io.Writer
			}{bytes.NewReader(requests), io.Discard}, Subscription{Name: "test", Logs: true})
			if p := o.receivers["test"].Confirmed; err == nil || p.Alarm != 0 || p.Audit != 0 {
				t.Errorf("Serve() = %v, and %+v is confirmed; want an error, and no record that does not exist", err, p)
			}
		})
	})
}

func TestAChangeIsSavedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		o := open(dir)
		ctx, cancel := context.WithCancel(t.Context())
		go o.Run(ctx)
		synctest.Wait()
		o.Update([]api.Alarm{alarm("lan-a")})
		synctest.Wait()
		if got := len(open(dir).journal.standing); got != 1 {
			t.Errorf("after a loss of power, %d alarms stand; want the alarm, so that it can clear", got)
		}
		cancel()
		synctest.Wait()
	})
}
