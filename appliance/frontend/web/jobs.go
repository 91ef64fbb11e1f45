package web

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"

	"bumpless/appliance/api"
)

const (
	maxJobs, maxRunningJobs = 32, 4 // in all, and running for one user
	maxJobLines, maxJobLine = 400, 1000
)

func init() {
	addPage(page{Path: "/jobs/{id}", Template: "job", Live: true, Load: func(r *request) (any, error) {
		return r.server.jobs.find(r.PathValue("id"), r.User)
	}})
	addAction("/jobs/{id}/cancel", func(r *request) (result, error) {
		j, err := r.server.jobs.find(r.PathValue("id"), r.User)
		if err == nil {
			j.cancel()
		}
		return result{Next: "/jobs/" + j.ID}, err
	})
}

// jobs holds the recent jobs. A job is work that lasts longer than an HTTP request, such as a drill.
type jobs struct {
	mu   sync.Mutex
	list []*job // oldest first
}

type job struct {
	ID, Title, Back string
	Lines           []string
	Done, Cancelled bool
	Problem         *problem // nil unless the job has failed

	user   api.Caller
	cancel context.CancelFunc
}

// startJob calls work in the background, and returns a result that leads to the page with its output. work continues
// if the browser leaves. back is the path of the page that offers this work.
func (r *request) startJob(
	title, back string, work func(ctx context.Context, conn api.Conn, print func(string)) error,
) (result, error) {
	ctx, cancel := context.WithCancel(r.server.ctx)
	js := &r.server.jobs
	j := &job{ID: strings.ToLower(rand.Text()), Title: title, Back: back, user: r.User, cancel: cancel}
	if err := js.add(j); err != nil {
		cancel()
		return result{}, err
	}
	go func() {
		defer cancel()
		err := work(ctx, r.Conn, func(line string) {
			js.mu.Lock()
			defer js.mu.Unlock()
			j.Lines = append(j.Lines[max(0, len(j.Lines)-maxJobLines+1):], fmt.Sprintf("%.*s", maxJobLine, line))
		})
		js.mu.Lock()
		defer js.mu.Unlock()
		j.Done, j.Cancelled = true, err != nil && ctx.Err() != nil
		if err != nil && !j.Cancelled {
			j.Problem = new(problemOf(err))
		}
	}()
	return result{Next: "/jobs/" + j.ID}, nil
}

func (js *jobs) add(j *job) error {
	js.mu.Lock()
	defer js.mu.Unlock()
	running := slices.DeleteFunc(slices.Clone(js.list), func(o *job) bool { return o.Done || o.user != j.user })
	oldest := slices.IndexFunc(js.list, func(o *job) bool { return o.Done })
	if len(running) >= maxRunningJobs || len(js.list) >= maxJobs && oldest < 0 {
		return badRequest("Too many operations are in progress. Wait until one has finished.")
	}
	if len(js.list) >= maxJobs {
		js.list = slices.Delete(js.list, oldest, oldest+1)
	}
	js.list = append(js.list, j)
	return nil
}

// find returns a copy of a job that the user has started.
func (js *jobs) find(id string, user api.Caller) (job, error) {
	js.mu.Lock()
	defer js.mu.Unlock()
	for _, j := range js.list {
		if j.ID == id && j.user == user {
			return *j, nil
		}
	}
	return job{}, notFound("This operation is no longer listed. The records and the audit trail have its outcome.")
}
