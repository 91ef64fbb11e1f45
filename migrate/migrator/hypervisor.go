package migrator

import (
	"io"
	"os"
	"os/signal"
	"syscall"

	"bumpless/migrate/migratorapi"
	"bumpless/migrate/move"
	"bumpless/migrate/qemu"
	"bumpless/migrate/xen"
)

func sourceOf(c migratorapi.SourceConfig) move.Source {
	if c.Domain != "" {
		lowerPriority(dom0Nice)
		return xen.NewSource(c.Domain, c.RunDir, c.WrittenDisks)
	}
	return qemu.NewSource(c.QMP)
}

func destinationOf(c migratorapi.DestinationConfig) move.Destination {
	if c.Domain != "" {
		lowerPriority(dom0Nice)
		return xen.NewDestination(xen.Identity{Domain: c.Domain, Interfaces: c.Interfaces})
	}
	return qemu.NewDestination(c.QMP)
}

// xenPipe runs the helper process that keeps the pipes of Xen's `xl migrate` open even if the migrator dies.
// Those pipes are the helper's standard input and output.
func xenPipe(in io.Reader, out io.Writer) int {
	signal.Ignore(syscall.SIGPIPE)
	xlIn, isFile := in.(*os.File)
	xlOut, too := out.(*os.File)
	if !isFile || !too {
		return 1
	}
	return xen.Pipe(xlIn, xlOut)
}
