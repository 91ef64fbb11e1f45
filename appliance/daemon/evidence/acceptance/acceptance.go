// Package acceptance writes the acceptance report of a site. The report holds only what this host has found out itself,
// and the signed records of drills. Package commission is the client that runs those drills.
package acceptance

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/evidence"
)

// Deps are the dependencies of a Service.
type Deps struct {
	Config *config.Live
	Store  *evidence.Store
	// Signer and Authority sign and verify the start of a commissioning. No host keeps it, because drills reset hosts.
	Signer    *evidence.Signer
	Authority func() *x509.CertPool
	// Write completes, signs and distributes a record.
	Write func(context.Context, evidence.Draft) (evidence.Record, error)
}

// Service handles the requests for an acceptance report.
type Service struct{ Deps }

// New returns a Service. It panics if a dependency is missing.
func New(d Deps) Service { return Service{service.Require(d)} }

// Register adds the handlers to mux.
func (s Service) Register(mux *api.Mux) {
	api.Handle(mux, api.BeginAcceptance, api.IgnoreRequest(func(context.Context) (a api.AcceptanceStart, err error) {
		a.AtMs, a.Newest, a.Revision = time.Now().UnixMilli(), s.Store.Newest(false), s.Config.Current().Revision
		a.Signature, err = s.Signer.Sign(envelopeOf(a))
		return a, err
	}))
	api.Handle(mux, api.WriteAcceptance,
		func(ctx context.Context, by api.Caller, r api.AcceptanceRequest) (api.AcceptanceWritten, error) {
			return s.write(ctx, mux.As(by), by, r)
		})
}

// envelopeOf returns the start in the form that is signed. Its payload type differs from the type of a record.
func envelopeOf(a api.AcceptanceStart) evidence.Envelope {
	e := evidence.Envelope{PayloadType: "application/vnd.bumpless.acceptance-start+json"}
	e.Signatures, a.Signature = []evidence.Signature{a.Signature}, evidence.Signature{}
	e.Payload, _ = json.Marshal(a) // it has only numbers and strings
	return e
}

func (s Service) write(
	ctx context.Context, conn api.Conn, by api.Caller, r api.AcceptanceRequest,
) (written api.AcceptanceWritten, err error) {
	if len(r.Reason) > evidence.MaxNote {
		return written, api.Refusef("malformed",
			"the reason (--reason) has %d bytes, but at most %d are allowed", len(r.Reason), evidence.MaxNote)
	}
	if _, err := envelopeOf(r.Start).Signers(s.Authority()); err != nil {
		return written, api.Refusef("not-allowed",
			"no host has signed this start of a commissioning, so no report was written: "+
				"repeat `bumpless site commission`")
	}
	f, err := s.gather(ctx, conn, r)
	if err != nil {
		return written, fmt.Errorf("gather the facts of the acceptance report: %w", err)
	}
	now := time.Now()
	record, err := s.Write(ctx, evidence.Draft{Since: now, Record: evidence.Record{
		Kind:        evidence.Acceptance,
		BeganMs:     min(r.Start.AtMs, now.UnixMilli()),
		EndedMs:     now.UnixMilli(),
		Text:        fmt.Sprintf("acceptance of site %s with revision %d of its configuration", f.status.Site, f.revision),
		RequestedBy: evidence.User{Name: by.Name, Role: by.Role, Via: by.Via},
		Reason:      r.Reason,
		Claim: "the site is fully redundant, its bays are protected, its hosts have no critical problem, " +
			"and it has withstood the listed drills, except those that were skipped",
		Outcome:    evidence.OutcomeCompleted,
		Acceptance: &evidence.AcceptanceFacts{Revision: f.revision, Checks: fit(f.checks())},
	}})
	if err != nil {
		return written, fmt.Errorf("write the acceptance report: %w", err)
	}
	return api.AcceptanceWritten{Record: record.ID, Records: s.Store.After(r.Start.Newest)}, nil
}

func (s Service) gather(ctx context.Context, conn api.Conn, r api.AcceptanceRequest) (f facts, err error) {
	f.request = r
	if f.doctor, err = api.RunDoctor.Call(ctx, conn, api.HostsRequest{}); err != nil {
		return f, err
	}
	if f.status, err = api.GetStatus.Call(ctx, conn, api.Nothing{}); err != nil {
		return f, err
	}
	if f.alarms, err = api.ListAlarms.Call(ctx, conn, api.AlarmsRequest{All: true}); err != nil {
		return f, err
	}
	f.revision = s.Config.Current().Revision
	for _, record := range s.Store.List() {
		if record.Kind != evidence.Drill || record.Number <= r.Start.Newest[record.Chain] {
			continue
		}
		e, err := s.Store.Get(record.ID)
		if err != nil {
			return f, err
		}
		c, err := evidence.DrillCheck(e)
		if err != nil {
			return f, err
		}
		f.drills = append(f.drills, c)
	}
	return f, nil
}
