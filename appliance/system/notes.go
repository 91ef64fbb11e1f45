package system

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"bumpless/appliance/api"
	"bumpless/appliance/host/atomicfile"
)

// notes holds the lines of the file api.MachineNotes, which `status` prints.
type notes struct {
	mu    sync.Mutex
	lines map[string]string // by subject
}

// note sets the line about a subject, or removes it if text is "".
func (m *machine) note(subject, text string) {
	n := &m.notes
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.lines == nil {
		n.lines = map[string]string{}
	}
	if n.lines[subject] = strings.ReplaceAll(text, "\n", "; ") + "\n"; text == "" {
		delete(n.lines, subject)
	}
	all := strings.Join(slices.Sorted(maps.Values(n.lines)), "")
	if err := atomicfile.Write(api.MachineNotes, []byte(all), 0o644); err != nil {
		m.log.Warn("cannot save a note for `status`", "note", text, "error", err)
	}
}

// noteProblem logs and notes the consequence of err. If err is nil, it removes the line about the subject.
func (m *machine) noteProblem(subject, consequence string, err error) {
	if err == nil {
		m.note(subject, "")
		return
	}
	m.log.Error(consequence, "error", err)
	m.note(subject, consequence+"; the console's `log` command shows why")
}
