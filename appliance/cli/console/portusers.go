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

// lookWait: how often it is looked who else uses the port. A getty is often
// started after the daemon.
const lookWait = 30 * time.Second

// portUsers watches for other programs at the console's port. Each key would
// reach only one of them; a getty, which systemd starts on the kernel's console,
// is the usual one.
type portUsers struct {
	device  string
	warning atomic.Value // string; "" when there is no other
}

func (p *portUsers) watch(ctx context.Context, log *slog.Logger) {
	for {
		select {
		case <-time.After(lookWait):
			p.look(log)
		case <-ctx.Done():
			return
		}
	}
}

// look again, and log what has changed.
func (p *portUsers) look(log *slog.Logger) {
	text := ""
	if names := othersAt(p.device); len(names) > 0 {
		text = fmt.Sprintf("%s uses this port too, and takes keys away. End it; a getty with: systemctl mask --now serial-getty@%s.service",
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

// othersAt names the other processes that use the device.
func othersAt(path string) (names []string) {
	for _, p := range devusers.Users(path) {
		if p.ID != os.Getpid() {
			names = append(names, p.String())
		}
	}
	return names
}
