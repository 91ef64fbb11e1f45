package syslog

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"bumpless/appliance/host/clock"
)

// queueLines is the number of lines that are queued while the server is unreachable. Further lines are dropped, and
// their number is reported later.
const queueLines = 4096

// Queue forwards the lines of a log.
type Queue struct {
	client *Client
	lines  chan Message
	lost   atomic.Int64
}

// NewQueue returns an empty queue.
func NewQueue(c *Client) *Queue { return &Queue{client: c, lines: make(chan Message, queueLines)} }

// Add queues a line in slog's text format. It never blocks, and drops the line if the queue is full.
func (q *Queue) Add(line string) {
	select {
	case q.lines <- Message{Daemons, lineLevel(line), time.Now(), line}:
	default:
		q.lost.Add(1)
	}
}

// Run sends the queued lines until ctx ends, and reconnects after errors. It logs one warning per outage.
func (q *Queue) Run(ctx context.Context, log *slog.Logger) {
	for reported := false; ctx.Err() == nil; clock.Pause(ctx, RetryInterval) {
		err := q.client.Connect(ctx, func(ctx context.Context, c Conn) error {
			reported = false
			return q.send(ctx, c)
		})
		if ctx.Err() == nil && !reported {
			reported = true
			log.Warn("cannot send to the syslog server; log lines are queued", "server", q.client.server, "error", err)
		}
	}
}

func (q *Queue) send(ctx context.Context, c Conn) error {
	for {
		var m Message
		select {
		case m = <-q.lines:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if n := q.lost.Swap(0); n > 0 {
			text := fmt.Sprintf("level=WARN msg=\"%d lines of the log were not sent\"", n)
			if err := c.Send(Message{Daemons, slog.LevelWarn, time.Now(), text}); err != nil {
				q.lost.Add(n + 1)
				return err
			}
		}
		if err := c.Send(m); err != nil {
			q.lost.Add(1)
			return err
		}
	}
}

// lineLevel returns the level field of a line in slog's text format, or slog.LevelInfo if it has none.
// The field is the first or follows the time, so the text of the message cannot change the result.
func lineLevel(line string) slog.Level {
	fields := strings.SplitN(line, " ", 3)
	for level := range severities {
		if slices.Contains(fields[:min(2, len(fields))], slog.LevelKey+"="+level.String()) {
			return level
		}
	}
	return slog.LevelInfo
}
