package recorder

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
)

const (
	// progressTimeout is the timeout for fetching the progress lines of a finished move from its migrators.
	progressTimeout = 10 * time.Second
	// keptProgress is the number of moves in a progressCache.
	keptProgress = 128
)

// progress is what the migrators have reported of a finished move.
type progress struct {
	move    string
	figures json.RawMessage // empty if the source has reported no statistics
	steps   []evidence.Step
}

// progressCache holds the progress of the most recent moves that have statistics, oldest first.
type progressCache struct {
	mu   sync.Mutex
	list []progress
}

func (c *progressCache) find(move string) (progress, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.IndexFunc(c.list, func(p progress) bool { return p.move == move }); i >= 0 {
		return c.list[i], true
	}
	return progress{move: move}, false
}

func (c *progressCache) add(p progress) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = append(c.list[max(0, len(c.list)+1-keptProgress):], p)
}

// progressOf returns the progress of a finished move, as far as this host has fetched it or can fetch it now.
func (r *Recorder) progressOf(ctx context.Context, move string) progress {
	result, cached := r.progress.find(move)
	if cached {
		return result
	}
	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	err := r.Progress(ctx, api.OperationRequest{ID: move}, func(p api.Progress) {
		if len(p.Result) > 0 {
			result.figures = json.RawMessage(p.Result)
		}
		if p.Pass == nil && !p.Final {
			result.steps = append(result.steps, evidence.Step{AtMs: p.AtMs, Text: p.Phase})
		}
	})
	if err != nil {
		r.Log.Info("cannot get the statistics of a move for its record", "move", move, "error", err)
	} else if len(result.figures) > 0 {
		r.progress.add(result)
	}
	return result
}
