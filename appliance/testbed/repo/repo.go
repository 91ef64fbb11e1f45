// Package repo locates the source tree, for tests and test-bed programs.
package repo

import (
	"os"
	"path/filepath"
	"sync"
)

// Root returns the absolute path of the repository: the nearest folder with a go.mod at or above the working
// directory of the first call. It panics if there is none.
func Root() string { return root() }

// Path returns the absolute path of a file whose name is relative to Root.
func Path(elem ...string) string { return filepath.Join(append([]string{Root()}, elem...)...) }

var root = sync.OnceValue(func() string {
	start, err := os.Getwd()
	if err != nil {
		panic(err)
	}
	for dir := start; ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		} else if dir == "/" {
			panic("no go.mod at or above " + start)
		}
	}
})
