package monitor

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"bumpless/ha/agent"
)

// excuseFile is the path of an empty file that exists while instance.excused is true. A silent guest sends no frame
// from which a restarted daemon could learn of its test mode again.
type excuseFile string

func (s *Supervisor) excuseFile(c agent.Observed) excuseFile {
	return excuseFile(filepath.Join(filepath.Dir(s.Hypervisor.DaemonSocket(c.Guest, c.Epoch)), "excused"))
}

// load reads what an earlier daemon has stored about the instance.
func (f excuseFile) load(in *instance) {
	_, err := os.Lstat(string(f))
	in.stored = err == nil
	in.inherited = in.stored && in.adopted
}

// store creates or removes the file if in.excused has changed. After an error, the next call tries again.
func (f excuseFile) store(in *instance) {
	switch {
	case in.excused == in.stored:
	case in.excused:
		// O_EXCL does not follow a symbolic link that the hypervisor's process may have placed there.
		file, err := os.OpenFile(string(f), os.O_CREATE|os.O_EXCL, 0o600)
		if err == nil {
			file.Close()
		}
		in.stored = err == nil || errors.Is(err, fs.ErrExist)
	default:
		err := os.Remove(string(f))
		in.stored = err != nil && !errors.Is(err, fs.ErrNotExist)
	}
}
