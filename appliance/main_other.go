//go:build !linux

package main

import (
	"context"
	"os"
	"os/signal"

	"bumpless/appliance/cli"
)

// main runs the command line of a laptop, which has no daemon.
func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	context.AfterFunc(ctx, stop) // a second signal ends the program immediately
	p := cli.Program{
		Version:        version(),
		FailoverDelay:  explainFailoverDelay,
		FailoverDelayS: failoverDelayS,
		In:             os.Stdin,
		Out:            os.Stdout,
		Err:            os.Stderr,
	}
	os.Exit(p.Main(ctx, os.Args[1:]))
}
