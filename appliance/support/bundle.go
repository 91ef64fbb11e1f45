package support

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
)

const (
	// MaxHostBytes is the size limit of one host's files, before compression.
	MaxHostBytes = 16 << 20
	maxHostParts = 2048
	// silenceTimeout ends the wait for a host that sends nothing. It exceeds fileTimeout.
	silenceTimeout = 30 * time.Second
	// startTimeout ends the wait for a host's first file, which needs no work.
	startTimeout = 10 * time.Second
)

// Fetch is one way to get a host's files.
type Fetch func(ctx context.Context, send func(api.SupportPart)) error

// Through returns the Fetch that asks the daemon at conn for the files of host.
func Through(conn api.Conn, host string) Fetch {
	return func(ctx context.Context, send func(api.SupportPart)) error {
		return api.CollectSupport.Call(ctx, conn, api.SupportRequest{Host: host}, send)
	}
}

// Bundle describes a support bundle.
type Bundle struct {
	Hosts []string
	// Ways returns the ways to get a host's files. They are tried until one is complete.
	Ways func(host string) []Fetch
	// OnProgress reports how many bytes of a host's files have arrived.
	OnProgress func(host string, bytes int64)
}

// plainName matches the names that are safe as one element of a path in a ZIP file.
var plainName = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{0,63}$`)

// hostFiles are the files that one attempt has fetched.
type hostFiles struct {
	names    []string
	data     map[string][]byte
	problems []string
	bytes    int64
}

// Write writes the ZIP file, and returns what is missing in it. It fails only if no host has sent anything.
func (b Bundle) Write(ctx context.Context, w io.Writer) (problems []string, err error) {
	archive, problems, empty := zip.NewWriter(w), []string{}, true
	add := func(name string, data []byte) error {
		f, err := archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()})
		if err == nil {
			_, err = f.Write(data)
		}
		return err
	}
	var failures error
	for _, host := range b.Hosts {
		files, err := b.fetchAnyWay(ctx, host)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if failures = errors.Join(failures, err); err != nil {
			files.problems = append(files.problems, fmt.Sprintf("%s: its files are missing or incomplete: %v", host, err))
		}
		problems, empty = append(problems, files.problems...), empty && len(files.names) == 0
		for _, name := range files.names {
			if err := add(host+"/"+name, files.data[name]); err != nil {
				return nil, err
			}
		}
	}
	if empty {
		return nil, errors.Join(errors.New("no host has sent its files"), failures)
	}
	summary := fmt.Sprintf("Support bundle of the hosts %s, made at %s.\n"+
		"Secrets are replaced by %s. Logs have their last %d MiB.\n\n%s:\n%s\n", strings.Join(b.Hosts, ", "),
		time.Now().Format(time.RFC3339), removed, maxFileBytes>>20, api.Count(len(problems), "problem"),
		strings.Join(problems, "\n"))
	return problems, errors.Join(add("README.txt", []byte(summary)), archive.Close())
}

// fetchAnyWay returns the files of the first complete attempt, or else of the attempt that got most.
func (b Bundle) fetchAnyWay(ctx context.Context, host string) (best hostFiles, first error) {
	if !plainName.MatchString(host) {
		return best, errors.New("the name of the host is not valid")
	}
	for _, way := range b.Ways(host) {
		files, err := b.fetch(ctx, host, way)
		if err == nil {
			return files, nil
		}
		if first == nil || files.bytes > best.bytes {
			best, first = files, err
		}
	}
	return best, first
}

// fetch makes one attempt. It trusts the host with nothing: names, sizes and time are bounded.
func (b Bundle) fetch(ctx context.Context, host string, way Fetch) (hostFiles, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	silence := time.AfterFunc(startTimeout, func() { stop(errors.New("the host does not answer")) })
	defer silence.Stop()
	files, parts := hostFiles{data: map[string][]byte{}}, 0
	err := way(ctx, func(p api.SupportPart) {
		silence.Reset(silenceTimeout)
		switch parts++; {
		case ctx.Err() != nil:
		case !plainName.MatchString(p.File):
			stop(fmt.Errorf("the host has sent the invalid file name %.80q", p.File))
		case parts > maxHostParts || files.bytes+int64(len(p.Data)) > MaxHostBytes:
			stop(fmt.Errorf("the host has sent more than %d MiB or %d parts", MaxHostBytes>>20, maxHostParts))
		case p.Problem != "":
			files.problems = append(files.problems, fmt.Sprintf("%s/%s: %.400s", host, p.File, p.Problem))
		default:
			if !slices.Contains(files.names, p.File) {
				files.names = append(files.names, p.File)
			}
			files.data[p.File] = append(files.data[p.File], p.Data...)
			files.bytes += int64(len(p.Data))
			b.OnProgress(host, files.bytes)
		}
	})
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return files, err
}
