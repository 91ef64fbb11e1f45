package main

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"bumpless/appliance/host/atomicfile"
)

// result is the outcome of one part.
type result struct {
	Name   string        `json:"name"`
	Commit string        `json:"commit"` // see sourceVersion
	Began  time.Time     `json:"began"`
	Took   time.Duration `json:"took_ns"` // without installing and compiling
	// Variables are the make variables that changed what the part ran, as in "COUNT=10".
	Variables string `json:"variables,omitempty"`
	Error     string `json:"error,omitempty"`
}

func (r result) outcome() string {
	text := "ok"
	if r.Error != "" {
		text = "FAILED: " + r.Error
	}
	if r.Variables != "" {
		text += " (" + r.Variables + ")"
	}
	return text
}

// report has the newest result of each part of a tier. It is stored as TIER.json, and as the page TIER.md.
type report struct {
	dir     string
	tier    tier
	commit  string // of this run
	results map[string]result
}

// openReport reads the tier's report from dir. A report that does not exist is empty.
func openReport(dir string, t tier, commit string) (*report, error) {
	r := &report{dir: dir, tier: t, commit: commit, results: map[string]result{}}
	data, err := os.ReadFile(r.path(".json"))
	if errors.Is(err, fs.ErrNotExist) {
		return r, os.MkdirAll(dir, 0o755)
	}
	var list []result
	if err == nil {
		err = json.Unmarshal(data, &list)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w; delete it to start a new report", r.path(".json"), err)
	}
	for _, x := range list {
		r.results[x.Name] = x
	}
	return r, nil
}

func (r *report) path(extension string) string { return filepath.Join(r.dir, string(r.tier)+extension) }

// passed reports whether p has passed on the source and with the variables of this run.
func (r *report) passed(p part) bool {
	x, ran := r.results[p.name]
	return ran && x.Error == "" && x.Commit == r.commit && x.Commit != unknownVersion && x.Variables == p.variables()
}

// add replaces a part's result and saves the report.
func (r *report) add(x result) error {
	r.results[x.Name] = x
	var list []result
	page := fmt.Appendf(nil, "# make %s\n\n| part | commit | date (UTC) | time | result |\n|---|---|---|---|---|\n",
		r.tier)
	for _, p := range shardsOf(r.tier) {
		x, ran := r.results[p.name]
		if !ran {
			page = fmt.Appendf(page, "| %s | | | | not run |\n", p.name)
			continue
		}
		list = append(list, x)
		page = fmt.Appendf(page, "| %s | %s | %s | %v | %s |\n", x.Name, x.Commit,
			x.Began.UTC().Format("2006-01-02 15:04"), x.Took.Round(time.Second),
			strings.ReplaceAll(x.outcome(), "|", `\|`))
	}
	data, err := json.MarshalIndent(list, "", "  ")
	if err != nil {
		return err
	}
	return errors.Join(atomicfile.Write(r.path(".json"), data, 0o644), atomicfile.Write(r.path(".md"), page, 0o644))
}

// unknownVersion is the version of a source tree that is not a Git checkout.
const unknownVersion = "unknown"

// sourceVersion returns the commit that is checked out in root. If files differ from it, a plus sign and a hash of the
// differences follow.
func sourceVersion(root string) string {
	cmd := exec.Command("sh", "-ec", "git rev-parse --short=8 HEAD; git diff HEAD; "+
		"git ls-files --others --exclude-standard | git hash-object --stdin-paths")
	cmd.Dir = root
	out, err := cmd.Output()
	if err != nil {
		return unknownVersion
	}
	commit, changes, _ := strings.Cut(string(out), "\n")
	if changes != "" {
		return fmt.Sprintf("%s+%.4x", commit, sha256.Sum256([]byte(changes)))
	}
	return commit
}
