package server_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/iec61850/mms/mmstest"
	"bumpless/iec61850/mms/server"
)

func TestOnlyTheSelectingClientOperates(t *testing.T) {
	run(t, func(f *fixture) {
		a, b := f.client(1), f.client(1)
		f.is(a.Command(drain, "Oper", true), server.NotSelected)
		f.is(a.Command(drain, "Cancel", true), server.NotSelected)
		f.must(a.Command(drain, "SBOw", true))
		for _, service := range []string{"SBOw", "Oper", "Cancel"} {
			f.is(b.Command(drain, service, true), server.AlreadySelected)
		}
		f.is(a.Command(drain, "SBOw", true), server.AlreadySelected)
		f.must(a.Command(drain, "Oper", true))
		f.must(a.Termination(drain, time.Second))
		f.is(a.Command(drain, "Oper", true), server.NotSelected)
		if len(f.operated) != 1 {
			t.Errorf("%d commands have run; want 1", len(f.operated))
		}
	})
}

func TestEndOfASelection(t *testing.T) {
	for name, end := range map[string]func(*fixture, *mmstest.Client){
		"cancel":        func(f *fixture, c *mmstest.Client) { f.must(c.Command(drain, "Cancel", true)) },
		"disconnection": (*fixture).disconnect,
		"another value": func(f *fixture, c *mmstest.Client) {
			f.is(c.Command(drain, "Oper", false), server.InconsistentParameters)
		},
		"timeout": func(f *fixture, c *mmstest.Client) {
			time.Sleep(10 * time.Second)
			f.is(c.Command(drain, "Oper", true), server.NotSelected)
		},
		"refused operation": func(f *fixture, c *mmstest.Client) {
			f.check = func(context.Context) error { return fmt.Errorf("role: %w", server.NoAccessAuthority) }
			f.is(c.Command(drain, "Oper", true), server.NoAccessAuthority)
			f.is(c.Command(drain, "SBOw", true), server.NoAccessAuthority)
			f.check = nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				c := f.client(1)
				f.must(c.Command(drain, "SBOw", true))
				end(f, c)
				f.must(f.client(2).Command(drain, "SBOw", true))
				if len(f.operated) != 0 {
					t.Error("the command has run")
				}
			})
		})
	}
}

func TestLongCommand(t *testing.T) {
	run(t, func(f *fixture) {
		f.operate = func(ctx context.Context) error {
			time.Sleep(5 * time.Minute)
			return errors.Join(ctx.Err(), errors.New("no other server"))
		}
		a, b := f.client(1), f.client(2)
		f.is(a.Operate(drain, true, time.Minute), mmstest.ErrTimeout)
		f.is(a.Command(drain, "Cancel", true), server.AlreadyInExecution)
		f.is(b.Command(drain, "SBOw", true), server.AlreadyInExecution)
		f.is(a.Termination(drain, time.Hour), server.BlockedByProcess)

		// A command outlasts its client and the model.
		f.is(a.Operate(drain, true, time.Minute), mmstest.ErrTimeout)
		f.extra = 1
		f.update()
		b = f.client(2)
		f.is(b.Command(drain, "SBOw", true), server.AlreadyInExecution)
		time.Sleep(5 * time.Minute)
		f.must(b.Command(drain, "SBOw", true))
	})
}

func TestSlowCheck(t *testing.T) {
	run(t, func(f *fixture) {
		f.check = func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}
		a := f.client(1)
		f.is(a.Command(drain, "SBOw", true), server.TimeLimitOver)

		// Of two selections that are checked at the same time, one succeeds.
		f.check = func(context.Context) error {
			time.Sleep(time.Second)
			return nil
		}
		b, first := f.client(2), make(chan error)
		go func() { first <- a.Command(drain, "SBOw", true) }()
		time.Sleep(time.Millisecond)
		f.is(b.Command(drain, "SBOw", true), server.AlreadySelected)
		f.must(<-first)

		// An operation whose connection is closed during the check does not run.
		go func() { first <- a.Command(drain, "Oper", true) }()
		synctest.Wait()
		f.extra = 1
		f.update()
		time.Sleep(time.Minute)
		if err := <-first; err == nil || len(f.operated) != 0 {
			t.Errorf("Oper = %v, and %d commands have run", err, len(f.operated))
		}
	})
}

func TestNoController(t *testing.T) {
	run(t, func(f *fixture) {
		f.Server = server.New(f.model(), server.Config{})
		defer f.Close()
		f.is(f.client(1).Operate(drain, true, time.Second), server.NotSupported)
	})
}
