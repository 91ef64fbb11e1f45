// Package diskspace reads the free space of file systems.
package diskspace

import "fmt"

// Of returns the free space and the size of the file system that contains path, in bytes. The free space excludes the
// blocks that are reserved for root. On systems other than Linux, the error is errors.ErrUnsupported.
func Of(path string) (free, size int64, err error) {
	if free, size, err = statfs(path); err != nil {
		return 0, 0, fmt.Errorf("read the free space of %s: %w", path, err)
	}
	return free, size, nil
}

// Free is like Of, but returns only the free space.
func Free(path string) (int64, error) {
	free, _, err := Of(path)
	return free, err
}
