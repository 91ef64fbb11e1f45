package xen

import (
	"cmp"
	"os"

	"bumpless/migrate/libxc"

	"golang.org/x/sys/unix"
)

// The sizes of the pipe to which xl writes the guest, in pages. A wide pipe is faster, because every time the pipe
// fills, the CPU switches between xl and its reader. With one page, the first pass over guest memory takes five times
// as long on an emulated host. But the move delays xl at the end of a pass by not reading, which works only if the
// remaining pages do not fit into the pipe. So the pipe is wide for most of the first pass, narrow from the second pass
// on, and wide again once the guest may be suspended.
const (
	wide   = 16 // pages
	narrow = 1  // the kernel's minimum
)

// width manages the size of the pipe that xl writes to.
type width struct {
	pages  int
	resize func(pages int) error // fails while the pipe holds more data than the new size
}

func newWidth(resize func(pages int) error) width {
	w := width{narrow, resize}
	w.widen()
	return w
}

func (w *width) widen() {
	if w.pages < wide && w.resize(wide) == nil {
		w.pages = wide
	}
}

// narrow shrinks the pipe. Call it between records, when the pipe is usually empty because xl is collecting the next
// pages. If shrinking fails, the next call tries again.
func (w *width) narrow() {
	if w.pages > narrow && w.resize(narrow) == nil {
		w.pages = narrow
	}
}

// left returns how many of the pages that xl writes must stay unread to keep xl blocked. It is one more than the pipe
// holds.
func (w *width) left() int { return w.pages + 1 }

// holds reports whether leaving the given number of pages unread keeps xl blocked at the end of a pass over guest
// memory. With the smallest pipe it always does, because a guest dirties more than one page per pass.
func (w *width) holds(contents int) bool { return w.pages == narrow || contents > w.pages }

// resizer returns a function that sets the pipe's size in pages.
func resizer(pipe *os.File) func(pages int) error {
	return func(pages int) error {
		raw, err := pipe.SyscallConn()
		if err != nil {
			return err
		}
		var failed error
		err = raw.Control(func(fd uintptr) {
			_, failed = unix.FcntlInt(fd, unix.F_SETPIPE_SZ, pages*libxc.PageSize)
		})
		return cmp.Or(err, failed)
	}
}
