package testbed

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
)

// Tool holds the flags that the test bed's programs (benchmarks, fault injectors, demos) share.
type Tool struct {
	Out, Binary, Cache string
}

// NewTool declares the flags -out, -binary and -cache.
func NewTool(out, writes string) *Tool {
	t := &Tool{}
	flag.StringVar(&t.Out, "out", out, "folder for "+writes)
	flag.StringVar(&t.Binary, "binary", "out/bumpless", "path of the bumpless program")
	flag.StringVar(&t.Cache, "cache", "out/cache", "folder of the protection guest (make guest)")
	return t
}

// Main runs work with a temporary directory and a context that SIGINT or SIGTERM cancels. If work fails, Main prints
// the error with the prefix failed and exits with status 1. Call it after flag.Parse.
func (t *Tool) Main(failed string, work func(ctx context.Context, dir string) error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := t.run(ctx, work); err != nil {
		fmt.Fprintln(os.Stderr, failed+":", err)
		os.Exit(1)
	}
}

func (t *Tool) run(ctx context.Context, work func(ctx context.Context, dir string) error) error {
	// Make the paths absolute, because the hosts have different working directories.
	for _, path := range []*string{&t.Out, &t.Binary, &t.Cache} {
		absolute, err := filepath.Abs(*path)
		if err != nil {
			return err
		}
		*path = absolute
	}
	dir, err := os.MkdirTemp("", "bumpless-") // keep it short: a socket path is limited to 108 bytes
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	return work(ctx, dir)
}
