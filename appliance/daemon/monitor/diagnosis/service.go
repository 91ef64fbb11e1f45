package diagnosis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/host/background"
	"bumpless/appliance/support"
)

// Deps are the dependencies of a Service.
type Deps struct {
	Config  *config.Live
	Self    string // this host
	Release string `dep:"optional"`
	Peer    func(host string) api.Conn
	// Doctor checks this host.
	Doctor func(context.Context) (api.DoctorReport, error)
}

// Service handles the requests that examine hosts.
type Service struct {
	Deps

	mu         sync.Mutex
	run        *doctorRun    // the newest run
	collecting chan struct{} // holds a token while this host's files are collected
}

// doctorRun is one run of the doctor. Its other fields are valid once done is closed.
type doctorRun struct {
	done   chan struct{}
	ended  time.Time
	report api.DoctorReport
	err    error
}

// New returns a Service. It panics if a dependency is missing.
func New(d Deps) *Service {
	return &Service{Deps: service.Require(d), collecting: make(chan struct{}, 1)}
}

// Register adds the handlers to mux.
func (s *Service) Register(mux *api.Mux) {
	api.Handle(mux, api.RunDoctor, api.IgnoreCaller(s.Examine))
	api.Handle(mux, api.CollectSupport,
		func(ctx context.Context, by api.Caller, r api.SupportRequest, send func(api.SupportPart)) error {
			if r.Host == s.Self {
				return s.collect(ctx, mux.As(by), send)
			}
			return api.PeerCollectSupport.Call(ctx, s.Peer(r.Host), api.Nothing{}, send)
		})
	api.Handle(mux, api.PeerCollectSupport,
		func(ctx context.Context, by api.Caller, _ api.Nothing, send func(api.SupportPart)) error {
			return s.collect(ctx, mux.As(by), send)
		})
}

// collect sends this host's files. It serves one request at a time, because the daemon's memory is locked.
func (s *Service) collect(ctx context.Context, conn api.Conn, send func(api.SupportPart)) error {
	select {
	case s.collecting <- struct{}{}:
		defer func() { <-s.collecting }()
	case <-ctx.Done():
		return ctx.Err()
	}
	host := support.Host{Name: s.Self, Release: s.Release, Site: s.Config.Current().Site, Daemon: conn}
	return host.Collect(ctx, send)
}

const (
	// doctorTimeout exceeds the limit of the doctor's slowest check.
	doctorTimeout = 18 * time.Second
	// doctorReuse is how long a result answers further requests, so that no caller can keep the host busy.
	doctorReuse = 3 * time.Second
)

// Examine handles api.RunDoctor. A host that does not answer has one finding, with the severity not-checked.
func (s *Service) Examine(ctx context.Context, r api.HostsRequest) ([]api.DoctorReport, error) {
	site := s.Config.Current().Site
	hosts := site.HostNames()
	if r.Host != "" {
		if _, known := site.Host(r.Host); !known {
			return nil, api.Refusef("not-found", "no host %.80q: see `bumpless status`", r.Host)
		}
		hosts = []string{r.Host}
	}
	ctx, cancel := context.WithTimeout(ctx, doctorTimeout+2*time.Second)
	defer cancel()
	reports := make([]api.DoctorReport, len(hosts))
	var all sync.WaitGroup
	for i, host := range hosts {
		all.Go(func() {
			report, err := s.examine(ctx, host)
			if err != nil {
				report.Findings = []api.Finding{{
					Check: "doctor", Severity: api.SeverityNotChecked, Summary: "the host could not be checked",
					Impact: err.Error(), Remedy: "see `bumpless status`, or run `bumpless doctor` on the host",
				}}
			}
			reports[i] = api.DoctorReport{Site: site.Site, Host: host, Findings: report.Findings}
		})
	}
	all.Wait()
	return reports, nil
}

func (s *Service) examine(ctx context.Context, host string) (api.DoctorReport, error) {
	if host == s.Self {
		run := s.currentRun()
		select {
		case <-run.done:
			return run.report, run.err
		case <-ctx.Done():
			return api.DoctorReport{}, ctx.Err()
		}
	}
	list, err := api.RunDoctor.Call(ctx, s.Peer(host), api.HostsRequest{Host: host})
	if err != nil {
		return api.DoctorReport{}, err
	}
	if len(list) != 1 || len(list[0].Findings) == 0 {
		return api.DoctorReport{}, errors.New("its response has no findings")
	}
	return list[0], nil
}

// currentRun returns the run that is in progress or has just ended, or else starts a run.
func (s *Service) currentRun() *doctorRun {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.run != nil && (s.run.ended.IsZero() || time.Since(s.run.ended) < doctorReuse) {
		return s.run
	}
	run := &doctorRun{done: make(chan struct{})}
	s.run = run
	go func() {
		defer close(run.done)
		ctx, cancel := context.WithTimeout(context.Background(), doctorTimeout)
		defer cancel()
		run.report, run.err = s.Doctor(ctx)
		s.mu.Lock()
		defer s.mu.Unlock()
		run.ended = time.Now()
	}()
	return run
}

// DoctorProcess returns a value for Deps.Doctor that runs `bumpless doctor`. It is a separate process, because a check
// can block forever on a file system that hangs.
func DoctorProcess(binary, hostFile, self string) func(context.Context) (api.DoctorReport, error) {
	return func(ctx context.Context) (api.DoctorReport, error) {
		cmd := exec.CommandContext(ctx, binary, "doctor", "--json", "--host-file", hostFile, "--host", self)
		cmd.Env = append(cmd.Environ(), "BUMPLESS_SITE=")
		cmd.Stderr, cmd.WaitDelay = io.Discard, time.Second
		out, ended := background.Output(cmd) // the exit status is not 0 if there are findings
		var answer struct {
			Report api.DoctorReport
			Error  api.Refusal
		}
		if err := json.Unmarshal(out, &answer); err != nil || len(answer.Report.Findings) == 0 {
			return api.DoctorReport{}, fmt.Errorf("`bumpless doctor` gave no report (%v) %s", ended, answer.Error.Text)
		}
		return answer.Report, nil
	}
}
