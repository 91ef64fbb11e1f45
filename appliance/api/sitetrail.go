package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"bumpless/appliance/config"
	"bumpless/appliance/evidence/trail"
)

// SiteTrail is the result of searching the audit trails of all hosts.
type SiteTrail struct {
	// Entries are sorted by time. More is true if the limit may have left out older entries.
	Entries []trail.Entry `json:"entries"`
	More    bool          `json:"more"`
	// Verified is true if every host has responded, and no trail has a problem.
	Verified bool        `json:"verified"`
	Hosts    []HostTrail `json:"hosts"`
}

// SearchSiteTrail returns the newest r.Limit entries of all hosts.
func SearchSiteTrail(ctx context.Context, conn Conn, r AuditRequest) (list SiteTrail, err error) {
	fetch := func(r AuditRequest) ([]HostTrail, error) {
		ctx, cancel := context.WithTimeout(ctx, CallTimeout)
		defer cancel()
		return ListAudit.Call(ctx, conn, r)
	}
	if list.Hosts, err = fetch(r); err != nil {
		return list, err
	}
	list.Entries, list.Verified = []trail.Entry{}, true
	for i := range list.Hosts {
		h := &list.Hosts[i]
		for h.Before != 0 && (r.Limit == 0 || len(h.Entries) < r.Limit) {
			r.Host, r.Before = h.Host, h.Before
			more, err := fetch(r)
			if err != nil {
				return list, err
			}
			if len(more) != 1 || more[0].Before >= h.Before {
				h.Error = "its response does not continue the search"
				break
			}
			h.Entries, h.Before, h.Error = append(h.Entries, more[0].Entries...), more[0].Before, more[0].Error
		}
		slices.Reverse(h.Entries)
		list.Entries, list.More = append(list.Entries, h.Entries...), list.More || h.Before != 0
		list.Verified = list.Verified && h.Intact()
		h.Page = trail.Page{}
	}
	slices.SortStableFunc(list.Entries, func(a, b trail.Entry) int { return cmp.Compare(a.TimeMs, b.TimeMs) })
	if r.Limit > 0 && len(list.Entries) > r.Limit {
		list.Entries, list.More = list.Entries[len(list.Entries)-r.Limit:], true
	}
	return list, nil
}

// Intact reports whether the host has responded, and its chain has no problem.
func (h HostTrail) Intact() bool { return h.Error == "" && len(h.Problems) == 0 }

// Verdict describes the result of verifying the host's trail.
func (h HostTrail) Verdict() string {
	switch {
	case h.Error != "":
		return "NOT VERIFIED, and its entries are missing above: " + oneLine(h.Error)
	case len(h.Problems) > 0:
		return "DAMAGED: " + oneLine(strings.Join(h.Problems, "; "))
	}
	return fmt.Sprintf("the chain is intact: entries %d to %d, since %s, %d of %d MiB, last hash %.16s",
		h.First, h.Last.Number, auditTime(h.FirstMs), h.Bytes>>20, h.Capacity>>20, h.Last.Hash)
}

func auditTime(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// oneLine quotes a text that has control characters, so that a caller's text cannot pass for another entry.
func oneLine(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}

// EntryText is an entry of the audit trail as text for users. No field contains control characters.
type EntryText struct {
	Time, Number, Who, What, Result string
	Changes                         []string
}

// DescribeEntry returns the text of an entry.
func DescribeEntry(e trail.Entry) EntryText {
	number := "(counting)"
	if e.Number > 0 {
		number = fmt.Sprintf("#%d", e.Number)
	}
	who := cmp.Or(e.User, "(unknown)")
	for _, part := range [][2]string{{" (%s)", e.Role}, {" via %s", e.Via}, {" from %s", e.Origin}} {
		if part[1] != "" {
			who += fmt.Sprintf(part[0], part[1])
		}
	}
	what := e.Action
	for _, name := range slices.Sorted(maps.Keys(e.Details)) {
		value := e.Details[name]
		if strings.ContainsAny(value, ` "=`) {
			value = strconv.Quote(value)
		}
		what += " " + name + "=" + value
	}
	result := string(e.Result)
	if e.Count > 1 {
		result += fmt.Sprintf(", %d times since %s", e.Count, auditTime(cmp.Or(e.SinceMs, e.TimeMs)))
	}
	if e.Abridged {
		result += ", abridged"
	}
	if e.Error != "" {
		result += ": " + oneLine(e.Error)
	}
	t := EntryText{Time: auditTime(e.TimeMs), Number: number, Who: oneLine(who), What: oneLine(what), Result: result}
	for _, c := range e.Changes {
		t.Changes = append(t.Changes, oneLine(config.Change(c).String()))
	}
	return t
}
