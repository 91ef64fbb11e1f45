package system

import (
	"context"
	"log/slog"
	"os"
	"strconv"
	"strings"
)

// copyKernelLog writes what the kernel says into the machine's log. The console shows
// only what precedes the kernel's end.
func copyKernelLog(log *slog.Logger) {
	f, err := os.Open("/dev/kmsg")
	if err != nil {
		log.Warn("the kernel's log cannot be read", "error", err)
		return
	}
	defer f.Close()
	record := make([]byte, 8<<10)
	for {
		n, err := f.Read(record) // one record each
		if err != nil {
			continue // EPIPE: some were overwritten before they were read
		}
		if level, text := kernelRecord(string(record[:n])); level >= slog.LevelInfo {
			log.Log(context.Background(), level, text, "part", "kernel")
		}
	}
}

// kernelRecord reads "PRIORITY,SEQUENCE,TIME,FLAGS;TEXT" (Documentation/ABI/testing/
// dev-kmsg). Information is left out: each start brings a thousand lines of it.
func kernelRecord(record string) (slog.Level, string) {
	head, text, _ := strings.Cut(record, ";")
	text, _, _ = strings.Cut(text, "\n")
	number, _, _ := strings.Cut(head, ",")
	priority, err := strconv.Atoi(number)
	switch {
	case err != nil:
		return slog.LevelDebug, text
	case priority&7 <= 3:
		return slog.LevelError, text
	case priority&7 == 4:
		return slog.LevelWarn, text
	}
	return slog.LevelDebug, text
}
