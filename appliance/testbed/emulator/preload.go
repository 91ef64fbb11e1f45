package emulator

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

//go:embed preload/interrupt.c
var interruptSource string

// environment returns the emulator's environment variables. They preload the libraries that the options need.
func (o Options) environment() ([]string, error) {
	variables, libraries := os.Environ(), []string{}
	if o.Clock.Slowdown > 1 {
		// libfaketime scales the process's clocks and timeouts. The machine's own clock is right to within ClockError.
		found, _ := filepath.Glob("/usr/lib/*/faketime/libfaketime.so.1") // the pattern is valid
		if len(found) == 0 {
			return nil, errors.New("libfaketime is not installed; run `make deps`")
		}
		libraries = append(libraries, found[0])
		// This variant of the library has no lock, which is faster. It must therefore never reload its settings.
		variables = append(variables, "FAKETIME_CACHE_DURATION=1000000", "TZ=UTC", fmt.Sprintf("FAKETIME=@%s x%g",
			o.Clock.Now().UTC().Format("2006-01-02 15:04:05.000"), 1/float64(o.Clock.Slowdown)))
	}
	if o.KVM {
		gcc := exec.Command("gcc", "-shared", "-fPIC", "-O2", "-o", o.Path("interrupt.so"), "-xc", "-")
		gcc.Stdin = strings.NewReader(interruptSource)
		if out, err := gcc.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("compile preload/interrupt.c: %w: %s", err, out)
		}
		libraries = append(libraries, o.Path("interrupt.so"))
	}
	return append(variables, "LD_PRELOAD="+strings.Join(libraries, ":")), nil
}
