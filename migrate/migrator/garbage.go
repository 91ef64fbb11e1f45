package migrator

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

// garbageBytes is how much the heap may grow between two collections. By default, Go lets it double. The heap consists
// of large tables and page buffers that live as long as the move, so that would double the process's memory. They hold
// few pointers, so frequent collections are cheap.
const garbageBytes = 8 << 20

// limitGarbage adapts the collector's percentage to garbageBytes after every collection.
var limitGarbage = sync.OnceFunc(func() { adaptCollector(100) })

func adaptCollector(percent int) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	if next := garbagePercent(live[0].Value.Uint64()); next != percent {
		percent = next
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*int), adaptCollector, percent) // the next collection frees this object
}

// garbagePercent returns the value of GOGC for a heap with the given live bytes.
func garbagePercent(live uint64) int { return int(max(1, 100*garbageBytes/max(live, garbageBytes))) }
