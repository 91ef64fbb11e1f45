package system

import (
	"context"
	"log/slog"
	"os"
	"strconv"
	"strings"
)

// copyKernelLog copies kernel warnings and errors to the system log. The serial console shows only fatal kernel
// messages.
func copyKernelLog(log *slog.Logger) {
	f, err := os.Open("/dev/kmsg")
	if err != nil {
		log.Warn("cannot read the kernel log", "error", err)
		return
	}
	defer f.Close()
	record := make([]byte, 8<<10)
	for {
		n, err := f.Read(record) // each read returns one record
		if err != nil {
			continue // EPIPE means that records were overwritten before they were read
		}
		if level, text := kernelRecord(string(record[:n])); level >= slog.LevelInfo {
			log.Log(context.Background(), level, text, "part", "kernel")
		}
	}
}

// kernelRecord parses "PRIORITY,SEQUENCE,TIME,FLAGS;TEXT" (Documentation/ABI/testing/dev-kmsg). It maps informational
// records to the debug level, because each boot produces about a thousand of them.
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
