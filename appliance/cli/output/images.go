package output

import (
	"cmp"
	"strconv"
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
			[]string{i.Name, i.Format, api.Size(i.Bytes), i.SHA256[:min(12, len(i.SHA256))], strings.Join(i.Hosts, ", ")})
	}
	Table(s, rows)
}

// PrintDisks prints a table of the images of the guests' disks, followed by the explanations of their states.
func PrintDisks(s *Screen, list []api.DiskImage) {
	if len(list) == 0 {
		s.Print("no server has an image of a guest's disk\n")
		return
	}
	rows := [][]string{{"GUEST", "HOST", "STATE", "GENERATION", "USED", "FILE"}}
	for _, i := range list {
		generation, used := "-", "-"
		if i.Generation > 0 {
			generation = strconv.FormatUint(i.Generation, 10)
		}
		if i.Bytes > 0 {
			used = api.Size(i.Bytes)
		}
		rows = append(rows,
			[]string{cmp.Or(i.Guest, "-"), i.Host, string(i.State), generation, used, cmp.Or(i.Path, "-")})
	}
	Table(s, rows)
	for _, i := range list {
		if i.Detail != "" {
			s.Printf("%s: %s, %s\n", strings.TrimSpace(i.Host+" "+i.Path), i.State, i.Detail)
		}
	}
}
