package qemu

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/clock"
)

// A guest can make QEMU print without end, and the instance's directory is in memory. So QEMU writes into a FIFO, and
// the daemon copies from there into a log of limited size. The FIFO never blocks QEMU: output is lost while the FIFO is
// full, which is after 64 KiB if no daemon runs.

const (
	// maxLogBytes is the size limit of an instance's log. A full log is cut to its last keptLogBytes.
	maxLogBytes  = 1 << 20
	keptLogBytes = 64 << 10
	// outputDelay is how long the last output of a QEMU that has exited may take to reach the log.
	outputDelay = 500 * time.Millisecond
)

// openOutput creates the instance's FIFO, starts to copy from it, and returns the file for QEMU's output.
func (r *Runner) openOutput(dir string) (*os.File, error) {
	path := filepath.Join(dir, outputFIFO)
	if err := unix.Mkfifo(path, 0o600); err != nil {
		return nil, fmt.Errorf("create %s: %w", path, err)
	}
	// QEMU gets the reading end too, so that its writes do not fail with EPIPE while no daemon runs.
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	output := os.NewFile(uintptr(fd), path)
	if err := r.copyOutput(dir); err != nil {
		output.Close()
		return nil, err
	}
	return output, nil
}

// copyOutput starts to copy the instance's output into its log, unless that is already happening. The copying ends
// when QEMU has exited.
func (r *Runner) copyOutput(dir string) error {
	done := make(chan struct{})
	if _, copying := r.outputs.LoadOrStore(dir, done); copying {
		return nil
	}
	end := func() {
		r.outputs.Delete(dir)
		close(done)
	}
	fifo, err := os.OpenFile(filepath.Join(dir, outputFIFO), os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		end()
		return err
	}
	log, err := os.OpenFile(filepath.Join(dir, logFile), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
	if err != nil {
		end()
		return errors.Join(err, fifo.Close())
	}
	go func() {
		defer end()
		defer fifo.Close()
		defer log.Close()
		pace := clock.Pace{Every: 10 * time.Millisecond, Burst: 1000}
		for buffer := make([]byte, 16<<10); ; pace.Wait() {
			n, err := fifo.Read(buffer)
			if err != nil {
				return
			}
			_ = appendToLog(log, buffer[:n]) // if the file system is full, the output is lost
		}
	}()
	return nil
}

func appendToLog(log *os.File, text []byte) error {
	info, err := log.Stat()
	if err != nil {
		return err
	}
	if info.Size()+int64(len(text)) > maxLogBytes {
		kept := make([]byte, keptLogBytes)
		_, err := log.ReadAt(kept, info.Size()-keptLogBytes)
		if err = errors.Join(err, log.Truncate(0)); err != nil {
			return err
		}
		text = append(kept, text...)
	}
	_, err = log.Write(text)
	return err
}

// logTail returns the last 500 bytes of the log of a QEMU that has exited, formatted for appending to an error.
func (r *Runner) logTail(dir string) string {
	if done, copying := r.outputs.Load(dir); copying {
		select {
		case <-done.(chan struct{}):
		case <-time.After(outputDelay):
		}
	}
	b, err := os.ReadFile(filepath.Join(dir, logFile))
	text := strings.TrimSpace(string(b))
	if err != nil || text == "" {
		return ""
	}
	return ": " + text[max(0, len(text)-500):]
}
