package sensors

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"golang.org/x/sys/unix"

	"bumpless/watchdog/health"
)

// machineChecks is a Source that counts machine checks from the trace event mce:mce_record. Many kernels divert
// corrected errors to a collector (CONFIG_RAS_CEC), which hides them from EDAC and the kernel log. The trace has all.
type machineChecks struct {
	root
	pipe *os.File // nil before the first read
	rest []byte   // an incomplete last line
	// Counts since the trace pipe was opened.
	corrected, uncorrected float64
}

func (m *machineChecks) Name() string { return "machine-checks" }

// traceInstance is a private trace buffer, so that other users of kernel tracing are not disturbed.
const traceInstance = "sys/kernel/tracing/instances/bumpless"

func (m *machineChecks) Read(context.Context) ([]health.Observation, error) {
	if err := m.open(); err != nil {
		return nil, err
	}
	if err := m.drain(); err != nil {
		return nil, fmt.Errorf("read the trace of machine checks: %w", err)
	}
	return []health.Observation{
		{Rule: "machine_check", Component: "CPU and memory", Value: m.uncorrected},
		{Rule: "memory_corrected", Component: "machine checks", Value: m.corrected},
	}, nil
}

func (m *machineChecks) open() error {
	if m.pipe != nil {
		return nil
	}
	dir := m.path(traceInstance)
	if !exists(filepath.Dir(dir)) {
		return absent("the kernel's tracing is not mounted at /sys/kernel/tracing")
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return absent("%v", err)
	}
	event := filepath.Join(dir, "events/mce/mce_record/enable")
	if !exists(event) {
		return absent("this kernel does not trace machine checks")
	}
	// A trace record has about 300 bytes.
	const bufferKiB = "16"
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "buffer_size_kb"), []byte(bufferKiB), 0o600),
		os.WriteFile(event, []byte("1"), 0o600)); err != nil {
		return fmt.Errorf("trace machine checks: %w", err)
	}
	f, err := os.OpenFile(filepath.Join(dir, "trace_pipe"), os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("trace machine checks: %w", err)
	}
	m.pipe = f
	return nil
}

// maxDrain is the most bytes of trace that one poll reads. The next poll reads the rest.
const maxDrain = 1 << 20

func (m *machineChecks) drain() error {
	b := make([]byte, maxText)
	for read := 0; read < maxDrain; {
		// Use the system call directly, because os.File.Read would block until more data arrive.
		n, err := unix.Read(int(m.pipe.Fd()), b)
		if errors.Is(err, unix.EAGAIN) || errors.Is(err, io.EOF) || n == 0 && err == nil {
			return nil
		}
		if err != nil {
			return err
		}
		read += n
		m.count(b[:n])
	}
	return nil
}

// statusOf matches the status register in a trace record, such as "MC8: 9c0000400001009f".
var statusOf = regexp.MustCompile(`mce_record: .*?MC\d+: ([0-9a-f]{16})`)

// Bits of IA32_MCi_STATUS (Intel SDM 3B; AMD's MCA_STATUS has them at the same places).
const (
	mceValid       = 1 << 63
	mceUncorrected = 1 << 61
)

// maxLine is the maximum length of a trace line in bytes.
const maxLine = 4096

func (m *machineChecks) count(b []byte) {
	m.rest = append(m.rest, b...)
	for {
		line, after, whole := bytes.Cut(m.rest, []byte("\n"))
		if !whole {
			break
		}
		m.rest = after
		m.countLine(line)
	}
	if len(m.rest) > maxLine {
		m.rest = nil
	}
}

func (m *machineChecks) countLine(line []byte) {
	found := statusOf.FindSubmatch(line)
	if found == nil {
		return
	}
	status, err := strconv.ParseUint(string(found[1]), 16, 64)
	switch {
	case err != nil || status&mceValid == 0:
	case status&mceUncorrected != 0:
		m.uncorrected++
	default:
		m.corrected++
	}
}
