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

// BusyCPUs starts four busy-looping processes for each CPU. They run until end is called.
// Calling end twice is harmless.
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

// StarvedFor returns how long tests starve a host of resources. The environment variable STARVED_S (in seconds, set
// by `make test-long ONLY=speed`) overrides the usual duration.
func StarvedFor(usual time.Duration) time.Duration {
	if s, err := strconv.Atoi(os.Getenv("STARVED_S")); err == nil {
		return time.Duration(s) * time.Second
	}
	return usual
}
