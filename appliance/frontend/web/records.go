package web

import (
	"cmp"
	"context"
	"encoding/json"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/clock"
)

// listedRecords is the number of records in a list.
const listedRecords = 100

func init() {
	addPage(page{Path: "/records", Template: "records", Section: "Records", Load: func(r *request) (any, error) {
		return readRecords(r, api.RecordsRequest{Limit: listedRecords})
	}})
	addPage(page{Path: "/records/{id}", Template: "record", Section: "Records", Load: loadRecord})
	addAction("/records/{id}/note", func(r *request) (result, error) {
		done, err := accepted(api.AddNote.Call(r.Context(), r.Conn,
			api.NoteRequest{ID: r.PathValue("id"), Text: r.FormValue("text")}))
		done.Next = "/records/" + url.PathEscape(r.PathValue("id"))
		return done, err
	})
	addRaw("GET /export-records", exportRecords)
	addFuncs(template.FuncMap{"verdictSymbol": symbolOfVerdict})
}

func symbolOfVerdict(v evidence.Verdict) string {
	switch v {
	case evidence.Passed:
		return "fine"
	case evidence.Failed:
		return "caution"
	}
	return "unknown"
}

// inTurn runs a function that needs tens of MiB. Only one runs at a time, so that many readers cannot exhaust the
// process's memory.
func inTurn(r *request, do func(context.Context) error) error {
	for !r.server.largeReads.take(1) {
		if !clock.Pause(r.Context(), 20*time.Millisecond) {
			return r.Context().Err()
		}
	}
	defer r.server.largeReads.release()
	ctx, cancel := context.WithTimeout(r.Context(), api.CallTimeout)
	defer cancel()
	return do(ctx)
}

// readRecords returns records, the newest first.
func readRecords(r *request, in api.RecordsRequest) (list []evidence.Record, err error) {
	err = inTurn(r, func(ctx context.Context) error {
		envelopes, err := api.ListRecords.Call(ctx, r.Conn, in)
		if err == nil {
			list, err = evidence.Records(envelopes)
		}
		return err
	})
	slices.SortStableFunc(list, func(a, b evidence.Record) int { return cmp.Compare(b.EndedMs, a.EndedMs) })
	return list, err
}

type recordPage struct {
	evidence.Record
	Facts []api.Fact
	// Notes has the notes about the record that are among the newest records.
	Notes []evidence.Record
}

func loadRecord(r *request) (any, error) {
	id := r.PathValue("id")
	list, err := readRecords(r, api.RecordsRequest{ID: id})
	if err != nil {
		return nil, err
	}
	if len(list) != 1 {
		return nil, notFound("No record has the ID %.80q.", id)
	}
	p := recordPage{Record: list[0], Facts: api.RecordFacts(list[0])}
	list, err = readRecords(r, api.RecordsRequest{Limit: listedRecords})
	p.Notes = slices.DeleteFunc(list, func(note evidence.Record) bool { return note.About != id })
	return p, err
}

// exportTimeout bounds a download, which keeps up to api.MaxRecordsBytes in memory.
const exportTimeout = 2 * time.Minute

// exportRecords sends one signed record, or all, in the format of `history export`.
func exportRecords(w http.ResponseWriter, r *request) error {
	id := r.FormValue("id")
	if id != "" && !evidence.ValidID(id) {
		return notFound("No record has the ID %.80q.", id)
	}
	if !r.server.downloads.take(maxTransfers) {
		return errTransfers
	}
	defer r.server.downloads.release()
	var list []evidence.Envelope
	if err := inTurn(r, func(ctx context.Context) (err error) {
		list, err = api.ListRecords.Call(ctx, r.Conn, api.RecordsRequest{ID: id})
		return err
	}); err != nil {
		return err
	}
	setDeadlines(w, 0, exportTimeout)
	w.Header().Set("Content-Type", "application/jsonl")
	w.Header().Set("Content-Disposition", `attachment; filename="`+cmp.Or(id, "records")+`.jsonl"`)
	for _, e := range list {
		if json.NewEncoder(w).Encode(e) != nil {
			break // the browser has gone
		}
	}
	return nil
}
