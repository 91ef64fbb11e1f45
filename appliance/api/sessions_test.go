package api

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/config"
)

const idleLimit = time.Minute

// sessionMux returns a Mux whose guest writes to its console each second, and whose other sessions are silent.
func sessionMux(users ...config.User) *Mux {
	mux := NewMux(slog.New(slog.DiscardHandler))
	mux.SetConfig(config.NewLive(config.Site{Users: users, Access: config.Access{IdleTimeoutS: 60}}))
	Handle(mux, WatchConsole, func(ctx context.Context, _ Caller, _ ConsoleRequest, send func(ConsoleLine)) error {
		for ; ctx.Err() == nil; time.Sleep(time.Second) {
			send(ConsoleLine{})
		}
		return nil
	})
	Handle(mux, WriteConsole, func(context.Context, Caller, TypeRequest) (Nothing, error) { return Nothing{}, nil })
	Handle(mux, WatchOperation, silent[OperationRequest, Progress])
	Handle(mux, CreateBackup, silent[BackupRequest, Progress])
	Handle(mux, OpenScreen, sink[GuestNameRequest])
	Handle(mux, LendDirectory, sink[LendRequest])
	return mux
}

func silent[In, Line any](ctx context.Context, _ Caller, _ In, _ func(Line)) error {
	<-ctx.Done()
	return ctx.Err()
}

func sink[In any](context.Context, Caller, In) (func(io.ReadWriteCloser), error) {
	return func(s io.ReadWriteCloser) { _, _ = io.Copy(io.Discard, s) }, nil
}

// begin starts a Watch, and returns a channel for its result.
func begin[In, Line any](t *testing.T, w Watch[In, Line], conn Conn, in In) <-chan error {
	result, over := make(chan error, 1), make(chan struct{})
	go func() {
		defer close(over)
		result <- w.Call(t.Context(), conn, in, func(Line) {})
	}()
	t.Cleanup(func() { <-over })
	return result
}

func wantOpen(t *testing.T, mux *Mux, after time.Duration, want string) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	var open []string
	for _, r := range Routes() {
		for _, s := range mux.Sessions(EndSessionsRequest{DryRun: true}) {
			if s.Endpoint == r.Name {
				open = append(open, s.Endpoint)
			}
		}
	}
	if got := strings.Join(open, " "); got != want {
		t.Fatalf("the open sessions are %q; want %q", got, want)
	}
}

func wantEnded(t *testing.T, result <-chan error, text string) {
	t.Helper()
	var r *Refusal
	if err := <-result; !errors.As(err, &r) || r.Code != SessionEnded || !strings.Contains(r.Text, text) {
		t.Errorf("the session ended with %v; want the refusal %s with %q", err, SessionEnded, text)
	}
}

func TestOnlyTheUsersKeysKeepAConsoleOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux := sessionMux()
		console := begin(t, WatchConsole, mux.As(olga), ConsoleRequest{Guest: "g"})
		press := func(by Caller, guest string) {
			if _, err := WriteConsole.Call(t.Context(), mux.As(by), TypeRequest{Guest: guest}); err != nil {
				t.Fatal(err)
			}
		}
		wantOpen(t, mux, idleLimit*3/4, "guest/console")
		press(olga, "g")
		wantOpen(t, mux, idleLimit*3/4, "guest/console")
		press(olga, "other")
		press(Caller{Name: "otto", Role: Operator}, "g")
		wantOpen(t, mux, idleLimit/2, "")
		wantEnded(t, console, "idle for 1m0s")
	})
}

func TestOnlyTheUsersInputKeepsAScreenOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux := sessionMux()
		screen, err := OpenScreen.Open(t.Context(), mux.As(olga), GuestNameRequest{Guest: "g"})
		if err != nil {
			t.Fatal(err)
		}
		for _, message := range [][]byte{{4, 1, 0, 0, 0, 0, 0, 'a'}, {3, 1, 0, 0, 0, 0, 4, 0, 3, 0}} {
			wantOpen(t, mux, idleLimit*3/4, "guest/screen")
			if _, err := screen.Write(message); err != nil {
				t.Fatal(err)
			}
		}
		wantOpen(t, mux, idleLimit/2, "")
		if _, err := screen.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("Read() = %v; want EOF", err)
		}
	})
}

func TestASilentOperationIsNotIdleButCanBeEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux := sessionMux()
		go mux.Operations().Run(t.Context())
		if _, err := LendDirectory.Open(t.Context(), mux.As(olga), LendRequest{}); err != nil {
			t.Fatal(err)
		}
		backup := begin(t, CreateBackup.Watch, mux.As(olga), BackupRequest{})
		progress := begin(t, WatchOperation, mux.As(Caller{Name: "vic", Role: Viewer}), OperationRequest{})
		wantOpen(t, mux, 10*idleLimit, "backup/create backup/lend-directory")
		wantEnded(t, progress, "idle")
		if ended := mux.Sessions(EndSessionsRequest{User: "vic"}); len(ended) > 0 {
			t.Errorf("ending the sessions of vic ended %v", ended)
		}
		mux.Sessions(EndSessionsRequest{User: olga.Name})
		wantEnded(t, backup, "administrator")
		wantOpen(t, mux, 0, "")
	})
}

func TestASessionEndsWhenItsUserLosesTheRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux := sessionMux()
		console := begin(t, WatchConsole, mux.As(olga), ConsoleRequest{Guest: "g"})
		wantOpen(t, mux, time.Second, "guest/console")
		mux.config.Set(&config.Snapshot{Site: config.Site{Users: []config.User{{Name: olga.Name, Role: Viewer}}}})
		wantEnded(t, console, "account was changed")
	})
}

func TestAUserHasOneRole(t *testing.T) {
	for _, tt := range []struct{ certificate, account, want string }{
		{Operator, Operator, Operator},
		{Engineer, Operator, Operator},
		{Operator, Viewer, Viewer},
		{Operator, Engineer, ""},
		{Operator, SecurityAdmin, ""},
	} {
		mux := sessionMux(config.User{Name: "olga", Role: tt.account})
		got := ""
		Handle(mux, GetStatus, func(_ context.Context, by Caller, _ Nothing) (Status, error) {
			got = by.Role
			return Status{}, nil
		})
		_, err := GetStatus.Call(t.Context(), mux.As(Caller{Name: "olga", Role: tt.certificate}), Nothing{})
		if got != tt.want || (err != nil) != (tt.want == "") {
			t.Errorf("certificate %s, account %s: the handler got the role %q, error %v; want %q", tt.certificate,
				tt.account, got, err, tt.want)
		}
	}
}
