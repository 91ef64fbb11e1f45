package raftlog

import (
	"flag"
	"os"
	"runtime"
	"strconv"
	"testing"
)

// TestMain runs three tests on each CPU, unless -parallel is given. The tests spend most of their time waiting for
// Raft's timers.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", strconv.Itoa(3*runtime.GOMAXPROCS(0))); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}
