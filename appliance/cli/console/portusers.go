package console

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"bumpless/appliance/host/devusers"
)

// portCheckInterval is the interval between checks for other processes on the port. A getty often starts after the
// daemon.
const portCheckInterval = 30 * time.Second

// portUsers watches for other processes that use the console's port, because each key would reach only one reader. The
// usual case is a getty, which systemd starts on the kernel's console.
type portUsers struct {
	device  string
	warning atomic.Value // string; "" if no other process uses the port
}

func (p *portUsers) watch(ctx context.Context, log *slog.Logger) {
	for {
		select {
		case <-time.After(portCheckInterval):
			p.check(log)
		case <-ctx.Done():
			return
		}
	}
}

// check checks for other processes on the port, and logs a warning if the result is new.
func (p *portUsers) check(log *slog.Logger) {
	text := ""
	if names := othersAt(p.device); len(names) > 0 {
		text = fmt.Sprintf("%s uses this port too, and steals input. Stop that process; "+
			"for a getty, run: systemctl mask --now serial-getty@%s.service",
			strings.Join(names, ", "), filepath.Base(p.device))
	}
	if before := p.warning.Swap(text); text != "" && before != text {
		log.Warn("serial console: another program uses the port", "device", p.device, "problem", text)
	}
}

func (p *portUsers) text() string {
	text, _ := p.warning.Load().(string)
	return text
}

// othersAt returns the names of the other processes that have the device open.
func othersAt(path string) (names []string) {
	for _, p := range devusers.Users(path) {
		if p.ID != os.Getpid() {
			names = append(names, p.String())
		}
	}
	return names
}
