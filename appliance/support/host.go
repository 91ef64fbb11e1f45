package support

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

const (
	// maxFileBytes is the size limit of one file. A longer log keeps its end.
	maxFileBytes = 4 << 20
	partBytes    = 64 << 10
	// fileTimeout bounds the collection of one file. It exceeds the time that the doctor may take.
	fileTimeout = 22 * time.Second
	// journalLines is the number of lines that fill a file, at 200 bytes each.
	journalLines = "20000"
)

// Host is the machine on which this program runs.
type Host struct {
	Name, Release string
	Site          config.Site
	// Daemon is the connection to the host's daemon. It is nil if the daemon does not run.
	Daemon api.Conn
	// SystemLog is the newest file of an appliance's log. Default api.SystemLog.
	SystemLog string
}

// source makes one file. If it returns data and an error, the file is incomplete.
type source struct {
	file string
	read func(context.Context) ([]byte, error)
}

// Collect sends the host's files, without secrets. It reports a file that it cannot make as a problem, and continues.
func (h Host) Collect(ctx context.Context, send func(api.SupportPart)) error {
	site, secrets := redact(h.Site)
	sources := []source{
		{"version.txt", h.version},
		{"config.yaml", func(context.Context) ([]byte, error) { return site.YAML(), nil }},
	}
	for _, s := range slices.Concat(sources, h.logs(), h.responses()) {
		reading, cancel := context.WithTimeout(ctx, fileTimeout)
		data, err := s.read(reading)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		for part := range slices.Chunk(lastLines(secrets.scrub(data)), partBytes) {
			send(api.SupportPart{File: s.file, Data: part})
		}
		if err != nil {
			send(api.SupportPart{File: s.file, Problem: string(secrets.scrub([]byte(err.Error())))})
		}
	}
	return nil
}

func (h Host) version(context.Context) ([]byte, error) {
	text := fmt.Appendf(nil, "host %s\nbumpless %s (%s, %s)\ntime %s\n", h.Name, h.Release, runtime.Version(),
		runtime.GOARCH, time.Now().Format(time.RFC3339))
	kernel, err := os.ReadFile("/proc/version")
	return append(text, kernel...), err
}

// responses returns the files that hold responses of the host's daemon.
func (h Host) responses() []source {
	list := []source{
		response(h, "status.json", api.GetStatus, api.Nothing{}),
		response(h, "alarms.json", api.ListAlarms, api.AlarmsRequest{All: true}),
		response(h, "health.json", api.GetHealth, api.HealthRequest{Host: h.Name}),
		response(h, "events.json", api.ListEvents, api.EventsRequest{}),
		response(h, "fences.json", api.ListFences, api.Nothing{}),
		response(h, "config-history.json", api.GetConfigHistory, api.Nothing{}),
		response(h, "doctor.json", api.RunDoctor, api.HostsRequest{Host: h.Name}),
	}
	if self, _ := h.Site.Host(h.Name); self.Role == config.Server { // a witness supervises no streams
		list = append(list, response(h, "streams.json", api.ListStreams, api.StreamsRequest{}))
	}
	if h.isAppliance() {
		list = append(list, response(h, "appliance.json", api.GetVersions, api.VersionsRequest{}))
	}
	return list
}

// response returns the source of a file with one response. It accepts only a request that every user may send.
func response[In, Out any](h Host, file string, e api.Endpoint[In, Out], in In) source {
	return source{file, func(ctx context.Context) ([]byte, error) {
		if e.Effect != api.EffectRead || e.Route == api.GetConfig.Route {
			return nil, fmt.Errorf("the response to %s may hold secrets", e.Name)
		}
		if h.Daemon == nil {
			return nil, errors.New("the daemon does not answer")
		}
		out, err := e.Call(ctx, h.Daemon, in)
		if err != nil {
			return nil, err
		}
		return json.MarshalIndent(out, "", "  ")
	}}
}

func (h Host) systemLog() string { return cmp.Or(h.SystemLog, api.SystemLog) }

func (h Host) isAppliance() bool {
	_, err := os.Stat(h.systemLog())
	return !errors.Is(err, fs.ErrNotExist)
}

// logs returns the logs of the daemon and of the kernel. They include earlier boots, which show why a host was reset.
func (h Host) logs() []source {
	if h.isAppliance() {
		return []source{
			{"system.log", func(context.Context) ([]byte, error) { return readEnd(h.systemLog()) }},
			{"system.1.log", func(context.Context) ([]byte, error) {
				text, err := readEnd(h.systemLog() + ".1")
				if errors.Is(err, fs.ErrNotExist) { // the log has not been rotated yet
					err = nil
				}
				return text, err
			}},
		}
	}
	return []source{{"daemon.log", journal("--unit=bumpless*")}, {"kernel.log", journal("_TRANSPORT=kernel")}}
}

func readEnd(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var end tail
	_, err = io.Copy(&end, f)
	return lastLines(end.text), err
}

func journal(match string) func(context.Context) ([]byte, error) {
	return func(ctx context.Context) ([]byte, error) {
		var out, messages tail
		cmd := exec.CommandContext(ctx, "journalctl", "--no-pager", "--quiet", "--output=short-iso-precise",
			"--lines="+journalLines, match)
		cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &messages, time.Second
		if err := cmd.Run(); err != nil {
			return lastLines(out.text), fmt.Errorf("read the journal: %w %.200s", err, bytes.TrimSpace(messages.text))
		}
		if len(out.text) == 0 {
			return nil, errors.New("the journal has no such entries")
		}
		return lastLines(out.text), nil
	}
}

// tail is a writer that keeps a little more than the last maxFileBytes.
type tail struct{ text []byte }

func (t *tail) Write(p []byte) (int, error) {
	if t.text = append(t.text, p...); len(t.text) > maxFileBytes+maxFileBytes/4 {
		t.text = t.text[:copy(t.text, t.text[len(t.text)-maxFileBytes-1:])]
	}
	return len(p), nil
}

// lastLines returns the complete lines in the last maxFileBytes of text. A cut line could hold a part of a secret.
func lastLines(text []byte) []byte {
	if len(text) <= maxFileBytes {
		return text
	}
	_, rest, _ := bytes.Cut(text[len(text)-maxFileBytes-1:], []byte("\n")) // without a newline, nothing is left
	return rest
}
