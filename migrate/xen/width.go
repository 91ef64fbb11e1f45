package xen

import (
	"cmp"
	"os"

	"bumpless/migrate/libxc"

	"golang.org/x/sys/unix"
)

// The sizes of xl's pipe, in pages. A wide pipe is faster, because xl and the gateway switch on a CPU each time the
// pipe fills. With one page, the first pass takes five times as long on an emulated host. But only pages that do not
// fit into the pipe can block xl at the end of a pass. So the pipe is wide for most of the first pass, narrow from the
// second pass on, and wide again once the guest may be suspended.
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

// left returns how many pages of a pass must stay unread to keep xl blocked. It is one more than the pipe holds.
func (w *width) left() int { return w.pages + 1 }

// holds reports whether the given number of unread pages blocks xl at the end of a pass. A narrow pipe always blocks
// xl, because a guest dirties more than one page per pass.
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
