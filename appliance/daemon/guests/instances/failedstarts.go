package instances

import (
	"errors"
	"strings"
	"sync"

	"bumpless/appliance/vm"
)

// failedStarts stores the error of each guest whose last start on this host failed.
type failedStarts struct {
	mu   sync.Mutex
	last map[string]failedStart
}

type failedStart struct {
	epoch  uint64
	reason string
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

// StartError returns the reason why the guest's instance with the given epoch failed to start on this host, or "".
// The host retries with a new epoch.
func (h *Host) StartError(guest string, epoch uint64) string {
	h.failed.mu.Lock()
	defer h.failed.mu.Unlock()
	if last := h.failed.last[guest]; last.epoch == epoch {
		return last.reason
	}
	return ""
}

// maxReasonBytes is the maximum length in bytes of a start error, so that it fits in a table row.
const maxReasonBytes = 300

// reasonOf shortens a start error to one line. It keeps the end, because QEMU prints the offending argument first
// and the cause last.
func reasonOf(err error) string {
	if errors.Is(err, vm.ErrDiskInUse) {
		return vm.ErrDiskInUse.Error() + ": stop the program that uses the disk (`virsh list` shows libvirt's guests)"
	}
	text := strings.Join(strings.Fields(err.Error()), " ")
	if len(text) > maxReasonBytes {
		text = "... " + strings.ToValidUTF8(text[len(text)-maxReasonBytes:], "")
	}
	return text
}
