package web

import (
	"html/template"
	"net/url"
	"slices"
	"time"

	"bumpless/appliance/api"
)

// shownLines is the number of lines on the page of an operation.
const shownLines = 400

func init() {
	addPage(page{Path: "/operations", Template: "operations", Section: "Operations", Live: true,
		Load: func(r *request) (any, error) { return listOperations(r) }})
	addPage(page{Path: "/operations/{id}", Template: "operation", Section: "Operations", Live: true,
		Load: loadOperation, Follow: follow(operationPage.with)})
	addAction("/operations/{id}/cancel", func(r *request) (result, error) {
		return accepted(api.CancelOperation.Call(r.Context(), r.Conn, api.CancelRequest{ID: r.PathValue("id")}))
	})
	addFuncs(template.FuncMap{"operationPath": operationPath, "operationSymbol": operationSymbol})
}

// perform begins an operation, and returns a result that leads to its page. If in is a dry run, the result has its
// lines.
func perform[In any](r *request, w api.Work[In], in In, dryRun bool) (res result, err error) {
	if dryRun {
		err = w.Call(r.Context(), r.Conn, in, func(p api.Progress) {
			if !p.Final {
				res.Lines = append(res.Lines, p.Describe())
			}
		})
		return res, err
	}
	id, err := w.Begin(r.Context(), r.Conn, in)
	return result{Next: operationPath(api.Operation{ID: id})}, err
}

// follow returns the Follow function of a page whose path has the ID of an operation. with adds a line to the page's
// data.
func follow[T any](with func(T, api.Progress) T) func(*request, func(any)) {
	return func(r *request, publish func(any)) {
		for ended := false; !ended && r.Context().Err() == nil; wait(r.Context(), 2*time.Second, nil) {
			var data T
			// The final line has the result. After any other error, the next attempt gets all lines again.
			_ = api.Follow(r.Context(), r.Conn, r.PathValue("id"), func(p api.Progress) {
				data, ended = with(data, p), p.Final
				publish(data)
			})
		}
	}
}

// listOperations returns the operations, the newest first.
func listOperations(r *request) (api.OperationList, error) {
	return cached(r, "operations", 2*time.Second, func() (api.OperationList, error) {
		l, err := api.ListOperations.Call(r.Context(), r.Conn, api.Nothing{})
		slices.Reverse(l.Operations)
		return l, err
	})
}

// operationPage is the data of the page of one operation.
type operationPage struct {
	api.Operation
	Lines []api.Progress
}

func (o operationPage) with(p api.Progress) operationPage {
	if p.Final && p.Operation != nil {
		o.Operation = *p.Operation
	} else if p.Text != "" {
		o.Lines = append(slices.DeleteFunc(slices.Clone(o.Lines[max(0, len(o.Lines)+1-shownLines):]), p.Updates), p)
	}
	return o
}

// Back returns the path of the page to which the user returns when the operation has ended.
func (o operationPage) Back() string {
	switch o.Kind {
	case api.CreateBackup.Operation, api.VerifyBackup.Operation, api.DeleteBackup.Operation, api.Restore.Operation:
		return "/backups"
	case api.RunDrill.Operation:
		return "/drills"
	}
	return "/operations"
}

// loadOperation takes the state from the list until the final line has arrived, because a silent watch proves nothing.
func loadOperation(r *request) (any, error) {
	o, _ := r.followed.(operationPage) // empty until the first line has arrived
	if o.ID != "" {
		return o, nil
	}
	l, err := listOperations(r)
	i := slices.IndexFunc(l.Operations, func(o api.Operation) bool { return o.ID == r.PathValue("id") })
	if err != nil {
		return nil, err
	} else if i < 0 {
		return nil, notFound("This operation is no longer listed, or the host that runs it does not answer.")
	}
	o.Operation = l.Operations[i]
	return o, nil
}

// operationPath returns the path of the page that shows an operation best.
func operationPath(o api.Operation) string {
	switch {
	case o.State == api.OperationRunning && o.Kind == api.OperationMove:
		return "/moves/" + url.PathEscape(o.ID)
	case o.State == api.OperationRunning && o.Kind == api.OperationDrain:
		return "/maintenance/" + url.PathEscape(o.Subject)
	}
	return "/operations/" + url.PathEscape(o.ID)
}

func operationSymbol(s api.OperationState) labelled {
	switch s {
	case api.OperationRunning:
		return labelled{"busy", "In progress"}
	case api.OperationSucceeded:
		return labelled{"fine", "Finished"}
	}
	return labelled{"caution", capital(string(s))}
}
