package output

import (
	"fmt"
	"io"
	"time"

	"bumpless/appliance/api"
)

// PrintAccounts prints the accounts as a table.
func PrintAccounts(s io.Writer, list []api.Account) {
	if len(list) == 0 {
		fmt.Fprintf(s, "there is no account; `bumpless user add NAME ENGINEER` adds the first\n")
		return
	}
	rows := [][]string{{"NAME", "ROLE", "VALID FOR"}}
	for _, a := range list {
		where := "consoles, web page"
		if a.MayLogIn {
			where += ", bumpless user login"
		}
		rows = append(rows, []string{a.Name, a.Role, where})
	}
	Table(s, rows)
}

// PrintCertificates prints the site's CAs and the hosts' certificates.
func PrintCertificates(s *Screen, c api.Certificates) {
	day := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.DateOnly) }
	for _, ca := range c.CAs {
		state := "valid until " + day(ca.ExpiresAtMs)
		if ca.Retired {
			state = "retired"
		}
		s.Printf("CA, %s:\n  %s\n", state, ca.Fingerprint)
	}
	rows := [][]string{{"HOST", "VALID UNTIL", "RENEWALS", "CA KEY", "SERIAL"}}
	for _, h := range c.Hosts {
		row := []string{h.Host, day(h.ExpiresAtMs), fmt.Sprint(h.Renewals), "no", h.Serial}
		if h.Error != "" {
			row = []string{h.Host, "-", "-", "-", "the host does not answer"}
		} else if h.Signs {
			row[3] = "yes"
		}
		rows = append(rows, row)
	}
	Table(s, rows)
	if !c.Online {
		s.Printf("the CA is offline, so certificates are not renewed automatically\n")
	}
	if c.Waiting != "" {
		s.Printf("the rotation of the CA is not complete: %s\n", c.Waiting)
	}
}
