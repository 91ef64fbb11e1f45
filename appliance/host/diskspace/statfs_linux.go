package diskspace

import "golang.org/x/sys/unix"

func statfs(path string) (free, size int64, err error) {
	var s unix.Statfs_t
	err = unix.Statfs(path, &s)
	return int64(s.Bavail) * s.Bsize, int64(s.Blocks) * s.Bsize, err
}
