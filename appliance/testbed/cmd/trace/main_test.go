package main

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/migrate/replay"
	"bumpless/migrate/trace"
)

// recorded returns an encoded recording of a guest's memory writes. The guest starts with 100 non-zero pages, and has
// written to 50 pages one second later.
func recorded(t *testing.T) []byte {
	t.Helper()
	b, err := replay.Trace{
		Pages: 1000,
		Passes: []replay.Pass{
			{Spans: []replay.Span{{First: 0, Count: 100, Class: replay.Packed(1)}}},
			{At: time.Second, Spans: []replay.Span{{First: 10, Count: 50, Class: replay.Packed(1)}}}},
	}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func writes(file []byte) func(context.Context, trace.Config) error {
	return func(_ context.Context, cfg trace.Config) error { return os.WriteFile(cfg.Path, file, 0o600) }
}

func TestATraceIsKeptInTheFileThatWasNamed(t *testing.T) {
	path, out := filepath.Join(t.TempDir(), "t"), &strings.Builder{}
	if err := run(t.Context(), trace.Config{Path: path, Ms: 1000}, writes(recorded(t)), out); err != nil {
		t.Fatal(err)
	}
	if file, err := os.ReadFile(path); err != nil || !bytes.Equal(file, recorded(t)) {
		t.Errorf("ReadFile() = %d bytes, %v; want the trace", len(file), err)
	}
	if want := "1.0 s in 2 passes; not zero 0.4 MB, dirtied 0.2 MB/s"; !strings.Contains(out.String(), want) {
		t.Errorf("run() printed %q; want %q", out, want)
	}
}

func TestATraceThatCannotBeKeptIsNotBegun(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/t", []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, cfg := range []trace.Config{
		{Path: dir + "/t", Ms: 1000}, {Path: dir + "/none/t", Ms: 1000}, {Path: dir + "/t/t", Ms: 1000},
		{Path: "/proc/t", Ms: 1000},
		{Path: dir + "/u"}, {Path: dir + "/u", Ms: trace.MaxMs + 1000},
	} {
		began := false
		err := run(t.Context(), cfg, func(context.Context, trace.Config) error { began = true; return nil }, io.Discard)
		if err == nil || began {
			t.Errorf("run(%+v) = %v, recording began: %v; want an error before the recording", cfg, err, began)
		}
	}
	if b, err := os.ReadFile(dir + "/t"); err != nil || string(b) != "precious" {
		t.Errorf("the existing file = %q, %v; want it unchanged", b, err)
	}
}

func TestAFailedTraceLeavesNoFile(t *testing.T) {
	for what, fails := range map[string]func(context.Context, trace.Config) error{
		"interrupted": func(context.Context, trace.Config) error { return context.Canceled },
		"truncated":   writes(recorded(t)[:9]),
		"no QEMU":     record,
	} {
		dir := t.TempDir()
		if err := run(t.Context(), trace.Config{QMP: dir + "/none", Path: dir + "/t", Ms: 1000}, fails,
			io.Discard); err == nil {
			t.Errorf("%s: run() = nil; want an error", what)
		}
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("%s: ReadDir() = %v, %v; want no file", what, left, err)
		}
	}
}
