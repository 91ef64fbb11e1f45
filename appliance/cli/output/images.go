package output

import (
	"strings"

	"bumpless/appliance/api"
)

// PrintImages prints a table of the images and the servers that have them.
func PrintImages(s *Screen, list []api.Image) {
	if len(list) == 0 {
		s.Print("there is no image: `bumpless image add FILE` adds one\n")
		return
	}
	rows := [][]string{{"IMAGE", "FORMAT", "SIZE", "SHA-256", "ON"}}
	for _, i := range list {
		rows = append(rows,
			[]string{i.Name, i.Format, Size(i.Bytes), i.SHA256[:min(12, len(i.SHA256))], strings.Join(i.Hosts, ", ")})
	}
	Table(s, rows)
}
