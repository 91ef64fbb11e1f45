package output

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"bumpless/appliance/api"
)

// PrintImages prints an empty line, and a table of the uploaded images and the servers that have them.
func PrintImages(s *Screen, list []api.Image) {
	s.Print("\n")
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

// PrintCopies prints a table of copies of guests' data, followed by their defects.
func PrintCopies(s *Screen, list []api.Copy) {
	rows := [][]string{{"COPY", "AGE", "SIZE", "GUESTS", "ON"}}
	for _, c := range list {
		age, size := "unknown", "-"
		if c.AtMs > 0 {
			age = roughAge(s.Now().Sub(time.UnixMilli(c.AtMs)))
		}
		if c.Bytes > 0 {
			size = api.Size(c.Bytes)
		}
		rows = append(rows, []string{string(c.Name), age, size, cmp.Or(strings.Join(c.Guests, ", "), "-"),
			cmp.Or(strings.Join(c.Hosts, ", "), "-")})
	}
	Table(s, rows)
	for _, c := range list {
		if c.Problem != "" {
			s.Printf("%s is UNUSABLE: %s\n", c.Name, c.Problem)
		} else if len(c.Lacks) > 0 {
			s.Printf("%s LACKS %s\n", c.Name, strings.Join(c.Lacks, ", "))
		}
	}
}

// roughAge formats d in minutes, hours or days.
func roughAge(d time.Duration) string {
	switch {
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", d/time.Hour)
	}
	return fmt.Sprintf("%d days", d/(24*time.Hour))
}
