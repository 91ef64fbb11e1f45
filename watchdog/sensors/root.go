package sensors

import (
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// root is the directory that holds sys, proc and dev. The empty string means /.
type root string

func (r root) path(parts ...string) string {
	return filepath.Join(append([]string{string(r) + "/"}, parts...)...)
}

// glob returns the paths below dir that match the pattern.
func glob(dir, pattern string) []string {
	list, _ := filepath.Glob(filepath.Join(dir, pattern)) // all patterns are valid constants
	return list
}

// glob returns the sorted paths below the root that match the pattern. The paths include the root.
func (r root) glob(pattern string) []string {
	return glob(r.path(), pattern)
}

// maxText is the most bytes that are read from a file in sysfs or procfs. sysfs returns at most one page.
const maxText = 64 << 10

// text returns the trimmed content of a small file, or "" if the file cannot be read.
func text(parts ...string) string {
	f, err := os.Open(filepath.Join(parts...))
	if err != nil {
		return ""
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxText))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// number returns the number in a small file, and whether it could be read.
func number(parts ...string) (float64, bool) {
	n, err := strconv.ParseFloat(text(parts...), 64)
	return n, err == nil
}

func exists(parts ...string) bool {
	_, err := os.Stat(filepath.Join(parts...))
	return err == nil
}
