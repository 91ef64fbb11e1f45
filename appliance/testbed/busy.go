package testbed

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync"
	"time"
)

// BusyCPUs keeps every CPU busy, with four processes for each that never sleep, until end is
// called. Twice is harmless.
func BusyCPUs() (end func(), err error) {
	var all []*exec.Cmd
	end = sync.OnceFunc(func() {
		for _, c := range all {
			_ = c.Process.Kill()
			_ = c.Wait()
		}
	})
	for range 4 * runtime.NumCPU() {
		c := exec.Command("sh", "-c", "while :; do :; done")
		if err := c.Start(); err != nil {
			end()
			return nil, errors.Join(errors.New("keep the CPUs busy"), err)
		}
		all = append(all, c)
	}
	return end, nil
}

// StarvedFor is how long tests starve a host: STARVED_S seconds, which `make test-long ONLY=speed` sets,
// or the usual time.
func StarvedFor(usual time.Duration) time.Duration {
	if s, err := strconv.Atoi(os.Getenv("STARVED_S")); err == nil {
		return time.Duration(s) * time.Second
	}
	return usual
}
