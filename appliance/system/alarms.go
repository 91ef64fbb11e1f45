package system

import (
	"bumpless/appliance/api"
	"bumpless/appliance/host/atomicfile"
	"errors"
	"os"
)

// raise leaves an alarm for the daemon and for `doctor`. It stands until the next boot, unless report clears it.
func (m *machine) raise(cause api.AlarmCause, text string) {
	err := errors.Join(os.MkdirAll(api.MachineFaults, 0o755),
		atomicfile.Write(cause.FileIn(api.MachineFaults), []byte(text), 0o644))
	if err != nil {
		m.log.Error("cannot raise an alarm", "text", text, "error", err)
	}
}

// report logs err, and raises an alarm that states its consequence. If err is nil, it clears that alarm.
func (m *machine) report(cause api.AlarmCause, consequence string, err error) {
	if err != nil {
		m.log.Error(consequence, "error", err)
		m.raise(cause, consequence+"; the console's `log` command shows why")
	} else if err := os.RemoveAll(cause.FileIn(api.MachineFaults)); err != nil {
		m.log.Error("cannot clear an alarm", "text", consequence, "error", err)
	}
}
