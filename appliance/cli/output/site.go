package output

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
)

// PrintRevisions prints a table of the configuration's revisions.
func PrintRevisions(w io.Writer, list []api.ConfigRevision) {
	rows := [][]string{{"REVISION", "TIME", "USER", "CHANGE", "REASON"}}
	for _, r := range list {
		at := time.UnixMilli(r.AtMs).UTC().Format(time.RFC3339)
		user := r.By.Name + " (" + r.By.Role + ")" + evidence.Via(r.By.Name, r.By.Via)
		rows = append(rows,
			[]string{strconv.Itoa(r.Revision), at, user, r.Summary, strings.Join(strings.Fields(r.Comment), " ")})
	}
	Table(w, rows)
}

// PrintWebLink prints the address of the web page and the login link.
func PrintWebLink(w io.Writer, l api.WebLink) {
	fmt.Fprintf(w, "address: %s\nSHA-256 fingerprint of its certificate:\n%s\n"+
		"login link for %s (%s), valid once and for %d s:\n%s\n",
		l.URL, l.Fingerprint, l.User.Name, l.User.Role, l.ValidS, l.Link)
}
