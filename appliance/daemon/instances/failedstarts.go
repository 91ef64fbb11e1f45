package instances

import (
	"errors"
	"strings"
	"sync"

	"bumpless/appliance/vm"
)

// failedStarts are guests whose last start on this host has failed, by name.
type failedStarts struct {
	mu   sync.Mutex
	last map[string]failedStart
}

type failedStart struct {
	epoch uint64
	why   string
}

func (f *failedStarts) set(guest string, epoch uint64, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.last, guest)
	if err == nil {
		return
	}
	if f.last == nil {
		f.last = map[string]failedStart{}
	}
	f.last[guest] = failedStart{epoch, reasonOf(err)}
}

// StartError says why this host could not start the guest's copy of that epoch; "" where it has
// not failed. The host tries again, with a new epoch.
func (h *Host) DoesNotStart(guest string, epoch uint64) string {
	h.failed.mu.Lock()
	defer h.failed.mu.Unlock()
	if last := h.failed.last[guest]; last.epoch == epoch {
		return last.why
	}
	return ""
}

// longestReason in bytes, of a table's line.
const longestReason = 300

// reasonOf a failed start, in one line. QEMU begins with the whole argument that it could not
// follow, and says why at the end.
func reasonOf(err error) string {
	if errors.Is(err, vm.ErrDiskInUse) {
		return vm.ErrDiskInUse.Error() + ": shut that down (`virsh list` shows those of libvirt)"
	}
	text := strings.Join(strings.Fields(err.Error()), " ")
	if len(text) > longestReason {
		text = "... " + strings.ToValidUTF8(text[len(text)-longestReason:], "")
	}
	return text
}
