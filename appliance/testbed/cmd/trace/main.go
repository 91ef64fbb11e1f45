// Command trace records which pages a running QEMU guest writes, as input for package migrate/replay.
//
//	trace -qmp SOCKET -o FILE [-seconds N]
//
// Run it as root on the guest's host. SOCKET is the monitor that the daemon keeps for moves: move.sock in the guest's
// folder below run_dir. The guest is neither stopped nor moved. The file holds page numbers, times and compression
// ratios, and no page content.
//
// QEMU runs one migration at a time, so the guest cannot be moved until the recording ends. Do not use this program
// on a site in service.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"bumpless/migrate/migratorapi"
	"bumpless/migrate/qemu"
	"bumpless/migrate/replay"
	"bumpless/migrate/trace"
)

func main() {
	socket := flag.String("qmp", "", "the guest's monitor `socket` for moves")
	path := flag.String("o", "", "the `file` for the trace, which must not exist")
	seconds := flag.Int("seconds", 10, "minimum recording time after the first pass over the guest's memory")
	flag.Parse()
	if *socket == "" || *path == "" || flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, trace.Config{Guest: *socket, QMP: *socket, Path: *path, Ms: 1000 * *seconds}, record, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "trace:", err)
		os.Exit(1)
	}
}

// record records which memory pages the guest writes, and saves the recording in cfg.Path.
func record(ctx context.Context, cfg trace.Config) error {
	r, err := trace.Run(ctx, cfg, qemu.NewSource(cfg.QMP), func(migratorapi.Event) {})
	if err == nil && r.Outcome != trace.Recorded {
		err = errors.New(r.Reason)
	}
	return err
}

// run records the guest's memory writes and prints a summary. It leaves either a complete recording in cfg.Path or no
// new file.
func run(ctx context.Context, cfg trace.Config, record func(context.Context, trace.Config) error, out io.Writer) error {
	if err := cfg.Defaults(); err != nil {
		return err
	}
	// Create the output file before recording, so that a wrong path is noticed before the recording slows the guest.
	f, err := os.OpenFile(cfg.Path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err = f.Close(); err == nil {
		err = record(ctx, cfg)
	}
	if err == nil {
		err = summarize(cfg.Path, out)
	}
	if err != nil {
		return errors.Join(err, os.Remove(cfg.Path))
	}
	return nil
}

func summarize(path string, out io.Writer) error {
	file, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	t, err := replay.Decode(file)
	if err != nil {
		return fmt.Errorf("the trace is incomplete: %w", err)
	}
	seconds, dirtiedBytesPerS := (t.Passes[len(t.Passes)-1].At - t.Passes[0].At).Seconds(), 0.0
	for _, p := range t.Passes[1:] {
		dirtiedBytesPerS += float64(p.Bytes()) / seconds
	}
	_, err = fmt.Fprintf(out, "%s: %.1f s in %d passes; not zero %.1f MB, dirtied %.1f MB/s\n",
		path, seconds, len(t.Passes), float64(t.Passes[0].Bytes())/1e6, dirtiedBytesPerS/1e6)
	return err
}
