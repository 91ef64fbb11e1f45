package web

import (
	"context"
	"net/url"
	"slices"
	"strconv"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence/trail"
)

// listedEntries is the number of entries of the audit trail on one page.
const listedEntries = 100

func init() {
	addPage(page{Path: "/audit", Template: "audit", Section: "Audit", Load: loadAudit})
}

type auditPage struct {
	api.SiteTrail
	Query      url.Values
	Rows       []auditRow // the newest first
	Older      string     // the URL of the next page, or ""
	Categories []trail.Category
	Results    []trail.Result
}

type auditRow struct {
	trail.Entry
	Text api.EntryText
}

func loadAudit(r *request) (any, error) {
	if err := api.ListAudit.Allow(r.User); err != nil {
		return nil, err
	}
	q := r.URL.Query()
	in, err := parseAuditQuery(q)
	if err != nil {
		return nil, err
	}
	p := auditPage{Query: q, Categories: trail.Categories, Results: trail.Results}
	if err := inTurn(r, func(ctx context.Context) (err error) {
		p.SiteTrail, err = api.SearchSiteTrail(ctx, r.Conn, in)
		return err
	}); err != nil {
		return nil, err
	}
	for _, e := range slices.Backward(p.Entries) {
		p.Rows = append(p.Rows, auditRow{e, api.DescribeEntry(e)})
	}
	if p.More && len(p.Entries) > 0 {
		// The next page repeats the entries of the oldest millisecond, because this page may have only some of them.
		until := p.Entries[0].TimeMs
		if until == in.UntilMs {
			until--
		}
		next := r.URL.Query()
		next.Set("before", strconv.FormatInt(until, 10))
		p.Older = "/audit?" + next.Encode()
	}
	return p, nil
}

func parseAuditQuery(q url.Values) (api.AuditRequest, error) {
	in := api.AuditRequest{Host: q.Get("host"), Limit: listedEntries, Filter: trail.Filter{
		User: q.Get("user"), Guest: q.Get("guest"), Action: q.Get("action"),
		Category: trail.Category(q.Get("category")), Result: trail.Result(q.Get("result")),
	}}
	for _, bound := range []struct {
		field string
		into  *int64
		add   time.Duration
	}{{"since", &in.SinceMs, 0}, {"until", &in.UntilMs, 24*time.Hour - time.Millisecond}} {
		if text := q.Get(bound.field); text != "" {
			day, err := time.Parse(time.DateOnly, text)
			if err != nil {
				return in, badRequest("%.40q is not a date such as 2026-03-01.", text)
			}
			*bound.into = day.Add(bound.add).UnixMilli()
		}
	}
	if text := q.Get("before"); text != "" {
		var err error
		if in.UntilMs, err = strconv.ParseInt(text, 10, 64); err != nil {
			return in, badRequest("%.40q is not a time in milliseconds.", text)
		}
	}
	return in, nil
}
