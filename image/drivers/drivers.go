// Package drivers loads the kernel modules in an initramfs from image/build. It is kept small, because the init
// programs of test guests and emulated servers link it.
package drivers

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// list is the file that names the modules, one path per line (build.ModulesList).
const list = "/lib/modules.list"

// Load loads the listed modules in sequence and continues after failures. The error has one line for each module that
// failed, for example because its device is missing.
func Load() (problems error) {
	paths, err := os.ReadFile(list)
	if err != nil {
		return err
	}
	for _, path := range strings.Fields(string(paths)) {
		f, err := os.Open(path)
		if err == nil {
			err = unix.FinitModule(int(f.Fd()), "", 0)
			f.Close()
		}
		if err != nil && !errors.Is(err, unix.EEXIST) {
			problems = errors.Join(problems, fmt.Errorf("load %s: %w", path, err))
		}
	}
	return problems
}
