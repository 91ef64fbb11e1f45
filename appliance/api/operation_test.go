package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/config"
)

var anEngineer, anOperator = Caller{Name: "erin", Role: Engineer}, Caller{Name: "olga", Role: Operator}

// operationMux returns a Mux whose disruptive drills call run, and whose table is saved in dir, unless that is "".
func operationMux(t *testing.T, dir string, run func(context.Context, func(Progress)) error) *Mux {
	mux := NewMux(slog.New(slog.DiscardHandler))
	if dir != "" {
		if err := mux.Operations().Open("host-a", filepath.Join(dir, "operations.json")); err != nil {
			t.Fatal(err)
		}
	}
	go mux.Operations().Run(t.Context())
	Handle(mux, RunDisruptiveDrill, func(ctx context.Context, _ Caller, _ DrillRequest, send func(Progress)) error {
		return run(ctx, send)
	})
	Handle(mux, WatchOperation, func(ctx context.Context, _ Caller, r OperationRequest, send func(Progress)) error {
		return mux.Operations().Watch(ctx, r.ID, send)
	})
	return mux
}

// threeSteps takes a minute for each step, and reports each twice.
func threeSteps(ctx context.Context, send func(Progress)) error {
	for _, text := range []string{"one", "two", "three"} {
		send(Progress{Text: text})
		send(Progress{Text: text})
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Minute):
		}
	}
	send(Progress{Text: "end", Outcome: "passed", Record: "r-1", Final: true})
	return nil
}

func beginDrill(t *testing.T, mux *Mux) string {
	t.Helper()
	id, err := RunDisruptiveDrill.Begin(t.Context(), mux.As(anEngineer), DrillRequest{Kind: "hang", Target: "host-b"})
	if err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	return id
}

func TestOperationOutlivesItsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux := operationMux(t, "", threeSteps)
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, interrupt)
		err := RunDisruptiveDrill.Call(ctx, mux.As(anEngineer), DrillRequest{}, func(Progress) {})
		stopped, ok := errors.AsType[*WatchError](err)
		if !ok || !strings.Contains(err.Error(), "operation cancel "+stopped.ID) {
			t.Fatalf("Call() = %v; want a WatchError that names the command to cancel", err)
		}
		var texts []string
		err = Follow(t.Context(), mux.As(anEngineer), stopped.ID, func(p Progress) { texts = append(texts, p.Text) })
		if want := []string{"", "one", "two", "three", "end"}; err != nil || !slices.Equal(texts, want) {
			t.Errorf("Follow() = %v with the lines %q; want %q", err, texts, want)
		}
	})
}

// breakingConn cuts each watch off after 50 s. While down is set, it reaches nothing.
type breakingConn struct {
	Conn
	down bool
}

func (c *breakingConn) Watch(ctx context.Context, r *Route, request []byte, onLine func([]byte) error) error {
	if c.down {
		return io.ErrClosedPipe
	}
	ctx, cancel := context.WithTimeout(ctx, 50*time.Second)
	defer cancel()
	return c.Conn.Watch(ctx, r, request, onLine)
}

func TestFollowerResumesWithoutRepeating(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux := operationMux(t, "", threeSteps)
		conn, texts := &breakingConn{Conn: mux.As(anEngineer)}, ""
		err := RunDisruptiveDrill.Call(t.Context(), conn, DrillRequest{}, func(p Progress) { texts += p.Text + "," })
		if list := mux.Operations().List(); err != nil || texts != ",one,two,three,end," || len(list) != 1 {
			t.Errorf("Call() = %v with the lines %q, and has begun %v; want each line and the operation once", err, texts, list)
		}
		err = RunDisruptiveDrill.Call(t.Context(), conn, DrillRequest{}, func(Progress) { conn.down = true })
		if _, ok := errors.AsType[*WatchError](err); !ok {
			t.Errorf("Call() = %v after the host was lost; want a WatchError", err)
		}
	})
}

func TestOperationResults(t *testing.T) {
	refusal := &Refusal{Code: "busy", Text: "not now"}
	for i, tt := range []struct {
		run  func(send func(Progress)) error
		want OperationState
	}{
		{func(func(Progress)) error { return nil }, OperationSucceeded},
		{func(func(Progress)) error { return refusal }, OperationRefused},
		{func(func(Progress)) error { return fmt.Errorf("second step: %w", refusal) }, OperationFailed},
		{func(send func(Progress)) error { send(Progress{Final: true, Outcome: "failed"}); return nil }, OperationFailed},
		{func(send func(Progress)) error { send(Progress{Final: true, Outcome: "passed"}); return io.EOF }, OperationFailed},
		{func(func(Progress)) error { panic("a bug") }, OperationFailed},
	} {
		mux := operationMux(t, "", func(_ context.Context, send func(Progress)) error { return tt.run(send) })
		err := RunDisruptiveDrill.Call(t.Context(), mux.As(anEngineer), DrillRequest{}, func(Progress) {})
		_, refused := errors.AsType[*Refusal](err)
		if got := mux.Operations().List()[0].State; got != tt.want || (err == nil) != (got == OperationSucceeded) ||
			refused != (got == OperationRefused) {
			t.Errorf("case %d: the operation is %s, and Call() = %v; want %s", i, got, err, tt.want)
		}
	}
}

func TestDryRunAndDeniedRequestBeginNoOperation(t *testing.T) {
	mux := operationMux(t, "", func(context.Context, func(Progress)) error { return nil })
	dry := RunDisruptiveDrill.Call(t.Context(), mux.As(anEngineer), DrillRequest{DryRun: true}, func(Progress) {})
	denied := RunDisruptiveDrill.Call(t.Context(), mux.As(anOperator), DrillRequest{}, func(Progress) {})
	if list := mux.Operations().List(); dry != nil || refusalText(denied, "permission-denied") == "" || len(list) > 0 {
		t.Errorf("the dry run = %v, the OPERATOR's request = %v, and the operations are %v", dry, denied, list)
	}
}

func TestCancelOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux := operationMux(t, "", func(ctx context.Context, send func(Progress)) error {
			return errors.Join(threeSteps(ctx, send), ForbidCancel(ctx, "it must end"), threeSteps(ctx, send))
		})
		cancel := func(by Caller, r CancelRequest, code string, want OperationState) {
			t.Helper()
			_, err := mux.Operations().Cancel(t.Context(), by, r)
			synctest.Wait()
			list := mux.Operations().List()
			if got := list[len(list)-1].State; got != want || (err != nil || code != "") && refusalText(err, code) == "" {
				t.Errorf("Cancel(%v, %+v) = %v, and the operation is %s; want the code %q, and %s", by, r, err, got, code, want)
			}
		}
		id := beginDrill(t, mux)
		cancel(anOperator, CancelRequest{ID: id}, "permission-denied", OperationRunning)
		cancel(anEngineer, CancelRequest{ID: "other"}, "not-found", OperationRunning)
		cancel(anEngineer, CancelRequest{ID: id, DryRun: true}, "", OperationRunning)
		cancel(anEngineer, CancelRequest{ID: id}, "", OperationCancelled)
		cancel(anEngineer, CancelRequest{ID: id}, "too-late", OperationCancelled)
		id = beginDrill(t, mux)
		time.Sleep(4 * time.Minute)
		cancel(anEngineer, CancelRequest{ID: id}, "too-late", OperationRunning)
	})
}

func TestResultsSurviveACrash(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		mux := operationMux(t, dir, threeSteps)
		finished := beginDrill(t, mux)
		time.Sleep(time.Hour)
		unfinished := beginDrill(t, mux)
		restarted := operationMux(t, dir, threeSteps).As(anEngineer)
		for id, want := range map[string]OperationState{finished: OperationSucceeded, unfinished: OperationInterrupted} {
			var last Progress
			err := Follow(t.Context(), restarted, id, func(p Progress) { last = p })
			if o := last.Operation; o.State != want || o.Title() != "drill hang host-b" || (err == nil) != (o.Record == "r-1") {
				t.Errorf("Follow() = %v, with %+v; want %s", err, o, want)
			}
		}
	})
}

func TestOperationsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		run := func(ctx context.Context, send func(Progress)) error {
			for i := range 2 * maxLines {
				send(Progress{Text: fmt.Sprint(i)})
			}
			<-ctx.Done()
			return ctx.Err()
		}
		mux := operationMux(t, "", func(ctx context.Context, send func(Progress)) error { return run(ctx, send) })
		oldest := beginDrill(t, mux)
		run = threeSteps
		for range MaxOperations {
			beginDrill(t, mux)
			time.Sleep(time.Hour)
		}
		if list := mux.operations.list; len(list) != MaxOperations || list[0].ID != oldest || len(list[0].lines) != maxLines {
			t.Errorf("%d operations are listed, first %s with %d lines; want %d, first the running %s with %d", len(list),
				list[0].ID, len(list[0].lines), MaxOperations, oldest, maxLines)
		}
		for range maxRunning - 1 {
			beginDrill(t, mux)
		}
		_, err := RunDisruptiveDrill.Begin(t.Context(), mux.As(anEngineer), DrillRequest{})
		if refusalText(err, "busy") == "" {
			t.Errorf("Begin() = %v with %d operations in progress; want busy", err, maxRunning)
		}
	})
}

func FuzzOperationsFile(f *testing.F) {
	f.Add([]byte(`{"version":1,"operations":[{"id":"a@b","state":"running"}]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		var table OperationTable
		_ = table.load(bytes.NewReader(b)) // most inputs are invalid
		for _, o := range table.List() {
			if _, err := table.Cancel(t.Context(), anEngineer, CancelRequest{ID: o.ID}); err == nil {
				t.Errorf("%+v was still in progress after a restart", o)
			}
		}
	})
}

func TestOperationEndsWithItsUsersRights(t *testing.T) {
	accounts := func(name, role string) config.Site {
		return config.Site{Users: []config.User{{Name: name, Role: role}}}
	}
	for _, tt := range []struct {
		name             string
		site             config.Site
		revoked, tooLate bool
		want             OperationState
	}{
		{"unchanged", accounts("erin", Engineer), false, false, OperationSucceeded},
		{"demoted", accounts("erin", Operator), false, false, OperationCancelled},
		{"removed", accounts("eva", Engineer), false, false, OperationCancelled},
		{"revoked", accounts("erin", Engineer), true, false, OperationCancelled},
		{"revoked too late", accounts("erin", Engineer), true, true, OperationSucceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			mux := operationMux(t, "", func(ctx context.Context, send func(Progress)) error {
				if tt.tooLate {
					return errors.Join(ForbidCancel(ctx, "it must end"), threeSteps(ctx, send))
				}
				return threeSteps(ctx, send)
			})
			live := config.NewLive(accounts("erin", Engineer))
			mux.SetConfig(live)
			user := mux.As(anEngineer).Revocable(func() bool { return tt.revoked })
			if _, err := RunDisruptiveDrill.Begin(t.Context(), user, DrillRequest{}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			live.Set(config.NewLive(tt.site).Current())
			time.Sleep(time.Hour)
			if o := mux.Operations().List()[0]; o.State != tt.want {
				t.Errorf("%s: the operation is %s (%s); want %s", tt.name, o.State, o.Result, tt.want)
			}
		})
	}
}
