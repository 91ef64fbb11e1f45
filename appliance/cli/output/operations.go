package output

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
)

// endedOperations is the number of ended operations that PrintOperations shows.
const endedOperations = 15

// PrintOperations prints the operations that have ended last, and then those in progress.
func PrintOperations(s *Screen, l api.OperationList) {
	var running, ended [][]string
	for _, o := range l.Operations {
		row := []string{o.ID, o.Title(), "-", o.By, string(o.State)}
		if o.BeganMs > 0 {
			row[2] = time.UnixMilli(o.BeganMs).Format(time.DateTime)
		}
		if o.State == api.OperationRunning {
			running = append(running, row)
		} else {
			ended = append(ended[max(0, len(ended)+1-endedOperations):], row)
		}
	}
	if len(l.Operations) == 0 {
		s.Printf("no operation is listed\n")
	} else {
		Table(s, slices.Concat([][]string{{"ID", "OPERATION", "BEGAN", "BY", "STATE"}}, ended, running))
	}
	if len(l.Unreachable) > 0 {
		fmt.Fprintf(s, "this host does not know which other operations run on %s\n", strings.Join(l.Unreachable, ", "))
	}
}
