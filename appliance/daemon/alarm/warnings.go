package alarm

import (
	"log/slog"
	"slices"
	"sync"
)

// Warnings are what people should mend on this host although guests run. `status`
// shows them, and the log says when each comes and goes.
//
// Whoever finds them calls Set with all that stand now, under a name of his own. A text
// must stay as it is while its cause does: figures that change make a new warning.
type Warnings struct {
	log *slog.Logger

	mu      sync.Mutex
	sources []string // in the order of their first warning
	texts   map[string][]string
}

// NewWarnings writes to the log, too.
func NewWarnings(log *slog.Logger) *Warnings {
	return &Warnings{log: log, texts: map[string][]string{}}
}

// Set replaces all warnings of one source; none: all is well there.
func (w *Warnings) Set(source string, texts ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before, known := w.texts[source]
	if !known {
		w.sources = append(w.sources, source)
	}
	w.texts[source] = slices.Clone(texts)
	for _, text := range texts {
		if !slices.Contains(before, text) {
			w.log.Warn("warning", "about", source, "text", text)
		}
	}
	for _, text := range before {
		if !slices.Contains(texts, text) {
			w.log.Info("the warning is over", "about", source, "text", text)
		}
	}
}

// List never returns nil: in JSON a list is never null.
func (w *Warnings) List() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	list := []string{}
	for _, source := range w.sources {
		list = append(list, w.texts[source]...)
	}
	return list
}
