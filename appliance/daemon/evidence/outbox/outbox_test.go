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
	"bumpless/appliance/evidence/trail"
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
	o.Run(ctx)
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

// rest reads until there are no more entries, and returns a word for each.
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
		r.t.Errorf("%s, the entries are %.300q; want %q", when, got, want)
	}
}

func TestEachChangeOfAnAlarmIsEnteredOnce(t *testing.T) {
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
			{func() { a.Acknowledged = &api.Handling{By: "eva"} }, "acknowledged:x"},
			{func() { a.Shelved = &api.Handling{By: "eva"} }, "shelved:x"},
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

func TestUnconfirmedEntriesSurviveARestart(t *testing.T) {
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
		file, err := os.OpenFile(filepath.Join(dir, "alarms/000000000001.log"), os.O_WRONLY|os.O_APPEND, 0)
		must(t, err)
		fmt.Fprint(file, `{"number":3,"at`) // a power cut
		must(t, file.Close())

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

		must(t, os.RemoveAll(filepath.Join(dir, "alarms")))
		o = open(dir)
		time.Sleep(settleTime)
		o.Update(nil)
		subscribe(t, o, "x").want("after the loss of the alarms' trail", "raised:stays cleared:stays")
	})
}

func TestAFloodOfAlarmsIsBoundedAndDisplacesNeitherAuditEntriesNorStandingAlarms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		o := open(dir)
		subscribe(t, o, "x")
		enter(o, "login")
		const keptChanges = 2000
		ctx, cancel := context.WithCancel(t.Context())
		go o.Run(ctx)
		for i := range 3 * keptChanges {
			a := alarm(fmt.Sprint(i))
			a.Text = strings.Repeat("x", api.MaxAlarmText)
			if o.Update([]api.Alarm{alarm("stands"), a}); i%100 == 0 {
				synctest.Wait()
			}
		}
		cancel()
		synctest.Wait()
		if r, err := o.Alarms.Verify(t.Context()); err != nil || len(r.Problems) > 0 {
			t.Errorf("Verify() = %+v, %v; want an intact chain", r, err)
		}
		stop(t, o)
		got := subscribe(t, open(dir), "x").rest()
		if n := strings.Count(got, " "); n < keptChanges || o.Alarms.Status().Bytes > alarmTrailBytes/2 {
			t.Errorf("%d entries are kept; want %d or more, in half of the capacity", n, keptChanges)
		}
		newest := fmt.Sprint("raised:", 3*keptChanges-1)
		for _, want := range []string{"gap:alarms:2-", " raised:stands ", " login ", newest} {
			if !strings.Contains(got, want) {
				t.Errorf("the entries lack %q: %.200s", want, got)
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

func FuzzOpen(f *testing.F) {
	f.Add([]byte(`{"standing":[{"number":3,"state":"shelved"}],"alarms":{"number":9},"receivers":{"x":{"joined":7}}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		changesIn([]trail.Line{{Entry: trail.Entry{Data: string(text)}}})
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, positionsFile), text, 0o600))
		o := open(dir)
		last := o.Alarms.Status().Last.Number
		o.Update([]api.Alarm{alarm(dir)})
		if b := o.batch(Subscription{}, 0, feed.Position{Alarm: last}); len(b.Alarms) != 1 {
			t.Errorf("the changes after %d are %v; want the new alarm", last, b.Alarms)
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
				t.Errorf("Serve() = %v, and %+v is confirmed; want an error, and no entry that does not exist", err, p)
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
		if got := len(open(dir).standing); got != 1 {
			t.Errorf("after a loss of power, %d alarms stand; want the alarm, so that it can clear", got)
		}
		cancel()
		synctest.Wait()
	})
}
