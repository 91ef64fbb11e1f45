package backups

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/evidence/recorder"
	"bumpless/appliance/daemon/guests/guestagent"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/host/sparse"
	"bumpless/appliance/storage/backup"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// Hypervisor is the part of this host's hypervisor that backups use.
type Hypervisor interface {
	Spec(guest string) (vm.Spec, bool)
	DaemonSocket(guest string, epoch uint64) string
}

// Cluster is the part of cluster.Member that backups use.
type Cluster interface {
	NewestState(context.Context) replicated.State
	StateForRequest(context.Context) (replicated.State, error)
	Submit(context.Context, replicated.Command) error
	Reachable(ctx context.Context, host string) bool
	Peer(host string) *rpc.Client
}

// Disks is the part of disks.Service that restores a guest from a copy that is no backup.
type Disks interface {
	Copies(ctx context.Context, guest string) ([]api.Copy, error)
	Restore(context.Context, api.Caller, api.BackupRequest, func(api.Progress)) error
}

// Deps are the dependencies of a Service.
type Deps struct {
	Log        *slog.Logger
	Self       string
	Config     *config.Live
	Hypervisor Hypervisor
	Cluster    Cluster
	Disks      Disks
	Agents     *guestagent.Service
	Recorder   *recorder.Recorder
	// Newest returns the configuration of a state, if a server has signed it.
	Newest func(replicated.State) (config.Site, error)
	// KeyFile is the path of the secret behind this host's SFTP login, which is created when it is first needed. CAFile
	// is the path of the CA's certificate.
	KeyFile, CAFile string
	// AdoptCAs makes the signatures of a former site's CAs verifiable. It may be nil.
	AdoptCAs  func(text []byte) error `dep:"optional"`
	Instances func() []agent.Observed // returns the instances on this host
	State     func() replicated.State // returns the cluster state that this host has applied
	SpecOf    func(config.Guest) vm.Spec
	// AwaitWithin is loop.Loop.AwaitWithin.
	AwaitWithin func(context.Context, time.Duration, func(replicated.State) bool) bool
	// Release stops all replication into this host's replicas of a guest's disks.
	Release func(ctx context.Context, guest string) error
	// Firmware returns a guest's UEFI variables and TPM state as package firmware packs them, or nil.
	Firmware func(guest string) ([]byte, error)
	// Unprotected returns the reason why the guest must not be interrupted now, even briefly, or "".
	Unprotected func(guest string) string
}

// Service handles the requests about backups.
type Service struct {
	Deps

	mux       *api.Mux
	busy      sync.Mutex // held during an operation
	restoring sync.Map   // has the name of each guest that a restore is stopping or changing
	staging   sync.Map   // has the path of each scratch file that is being written

	mu       sync.Mutex
	readings map[string]reading // by guest
	lent     map[loan]lentDir
}

// New returns a Service. It panics if a dependency is missing.
func New(d Deps) *Service {
	return &Service{Deps: service.Require(d), readings: map[string]reading{}, lent: map[loan]lentDir{}}
}

// Register adds the handlers of backups to mux.
func (s *Service) Register(mux *api.Mux) {
	s.mux = mux
	api.Handle(mux, api.CreateBackup, s.create)
	api.Handle(mux, api.VerifyBackup, s.handler(evidence.Verification, (*operation).verify))
	api.Handle(mux, api.DeleteBackup, s.handler("", (*operation).delete))
	api.Handle(mux, api.Restore, s.restore)
	api.Handle(mux, api.ListCopies, s.list)
	api.Handle(mux, api.PeerOpenBackups, s.serveLocal)
	api.Handle(mux, api.LendDirectory, s.lend)
	api.Handle(mux, api.GetBackupLogin, api.IgnoreCaller(s.getLogin))
	api.Handle(mux, api.PeerReadGuest, s.readGuest)
	api.Handle(mux, api.PeerRestoreFile, s.restoreFile)
}

// checkServer refuses on a witness, which must see neither guests' data nor the private key.
func (s *Service) checkServer() error {
	if servers := s.Config.Current().Servers(); !slices.Contains(servers, s.Self) {
		return api.Refusef(replicated.NotInService, "host %s is a witness and handles no backups: use one of %v",
			s.Self, servers)
	}
	return nil
}

// creatingLogin keeps two requests from creating different secrets.
var creatingLogin sync.Mutex

// login does not use the key of the host's certificate, because the SFTP server would not know its renewals.
func (s *Service) login() (backup.Login, error) {
	creatingLogin.Lock()
	defer creatingLogin.Unlock()
	key, err := os.ReadFile(s.KeyFile)
	if errors.Is(err, os.ErrNotExist) {
		key = []byte(rand.Text() + rand.Text())
		err = atomicfile.Write(s.KeyFile, key, 0o600)
	}
	if err != nil {
		return backup.Login{}, err
	}
	return backup.NewLogin(key)
}

func (s *Service) getLogin(ctx context.Context, r api.BackupLoginRequest) (api.BackupLogin, error) {
	if r.Host != "" && r.Host != s.Self {
		if !slices.Contains(s.Config.Current().Servers(), r.Host) {
			return api.BackupLogin{}, api.Refusef(replicated.NotFound, "no server is named %.80q", r.Host)
		}
		return api.GetBackupLogin.Call(ctx, s.Cluster.Peer(r.Host), api.BackupLoginRequest{})
	}
	if err := s.checkServer(); err != nil {
		return api.BackupLogin{}, err
	}
	login, err := s.login()
	if err != nil {
		return api.BackupLogin{}, err
	}
	return api.BackupLogin{Host: s.Self, Key: login.String()}, nil
}

// loan identifies a directory that a user serves.
type loan struct {
	by    api.Caller
	token string
}

type lentDir struct {
	name string
	conn chan io.ReadWriteCloser
}

// lendTimeout is how long a user's directory waits for the request that uses it.
const lendTimeout = time.Minute

// lend handles api.LendDirectory.
func (s *Service) lend(_ context.Context, by api.Caller, r api.LendRequest) (func(io.ReadWriteCloser), error) {
	if err := s.checkServer(); err != nil {
		return nil, err
	}
	key, dir := loan{by, r.Token}, lentDir{fmt.Sprintf("%.200q of %s", r.Dir, by.Name), make(chan io.ReadWriteCloser)}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lent[key] = dir
	return func(conn io.ReadWriteCloser) {
		used, done := context.WithCancel(context.Background())
		defer done()
		select {
		case dir.conn <- closer{conn, done}:
			<-used.Done()
		case <-time.After(lendTimeout):
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.lent, key)
	}, nil
}

// closer is a stream that calls closed when it is closed.
type closer struct {
	io.ReadWriteCloser
	closed func()
}

func (c closer) Close() error {
	defer c.closed()
	return c.ReadWriteCloser.Close()
}

// target returns the name of the request's target, and a function that opens it.
func (s *Service) target(
	by api.Caller, r api.BackupRequest,
) (string, func(context.Context) (backup.Store, error), error) {
	if err := s.checkServer(); err != nil {
		return "", nil, err
	}
	switch kind := r.Copy.Kind(); {
	case kind == api.FromLocal && (r.Lent != "" || r.Key != "" || r.All):
		return "", nil, api.Refusef(replicated.Malformed,
			"a local backup has one guest and stays on the servers: leave out --dir, --backup-key and --all")
	case kind == api.FromLocal:
		return "the servers", s.openLocal, nil
	case kind != api.FromBackup:
		return "", nil, api.Refusef(replicated.Malformed, "%.200q names no backup: see `bumpless backup list`", r.Copy)
	}
	if r.Lent != "" {
		s.mu.Lock()
		defer s.mu.Unlock()
		dir, known := s.lent[loan{by, r.Lent}]
		if !known {
			return "", nil, api.Refusef(replicated.NotFound, "the caller serves no directory to host %s", s.Self)
		}
		return "directory " + dir.name, func(ctx context.Context) (backup.Store, error) {
			select {
			case conn := <-dir.conn:
				return backup.Connect(ctx, conn)
			case <-time.After(lendTimeout):
				return nil, errors.New("the caller no longer serves its directory")
			}
		}, nil
	}
	settings := s.Config.Current().Backup
	if settings.Target == "" {
		return "", nil, api.Refusef("missing-prerequisite",
			"the site has no backup.target: set it with `bumpless config edit`, or pass --dir")
	}
	return settings.Target, func(ctx context.Context) (backup.Store, error) {
		at, remote := settings.SFTP()
		if !remote {
			return backup.OpenDir(settings.Target)
		}
		login, err := s.login()
		if err != nil {
			return nil, err
		}
		return backup.Dial(ctx, at, settings.ServerKey, login)
	}, nil
}

// trust returns which backups the request accepts.
func (s *Service) trust(ctx context.Context, r api.BackupRequest) (backup.Trust, error) {
	t := backup.Trust{Site: s.Config.Current().Site.Site, Authority: s.Recorder.Authority()}
	if r.SignedBy == "" {
		t.Revoked = s.Cluster.NewestState(ctx).Revocations.Voids
		return t, nil
	}
	var err error
	if t.Authority, err = evidence.ParseAuthority("--signed-by", []byte(r.SignedBy)); err != nil {
		return t, api.Refusef(replicated.Malformed, "%v", err)
	}
	return t, nil
}

// list handles api.ListCopies. It lists the site's target last, so that the other copies are known if that fails.
func (s *Service) list(ctx context.Context, by api.Caller, r api.BackupRequest, send func(api.Copy)) (err error) {
	if r.Guest != "" {
		var copies []api.Copy
		copies, err = s.Disks.Copies(ctx, r.Guest)
		for _, c := range copies {
			send(c)
		}
	}
	if err := s.checkServer(); err != nil {
		return err
	}
	local := api.BackupRequest{Copy: api.FromLocal, Guest: r.Guest}
	err = errors.Join(err, s.listBackups(ctx, by, local, send))
	if r.Copy = api.FromBackup; r.Lent != "" || s.Config.Current().Backup.Target != "" {
		err = errors.Join(err, s.listBackups(ctx, by, r, send))
	}
	return err
}

// listBackups sends the backups of the kind r.Copy that may have r.Guest, oldest first.
func (s *Service) listBackups(ctx context.Context, by api.Caller, r api.BackupRequest, send func(api.Copy)) error {
	_, open, err := s.target(by, r)
	if err != nil {
		return err
	}
	store, err := open(ctx)
	if err != nil {
		return err
	}
	defer store.Close()
	trust, err := s.trust(ctx, r)
	if err != nil {
		return err
	}
	list, err := backup.List(store, trust)
	for _, b := range list {
		if r.Guest == "" || b.Problem != "" || slices.Contains(b.Guests, r.Guest) {
			send(api.Copy{Name: api.NewCopyName(r.Copy.Kind(), b.ID), AtMs: b.AtMs, Guests: b.Guests, Lacks: b.Lacks,
				Hosts: b.Hosts, Bytes: b.Bytes, Problem: b.Problem})
		}
	}
	return err
}

// operation is a backup, a verification, a restore drill or a restore.
type operation struct {
	*Service
	api.BackupRequest
	by     api.Caller
	send   func(api.Progress)
	store  backup.Store
	trust  backup.Trust
	record evidence.Record
	facts  evidence.BackupFacts

	lastProgress time.Time
	paceUntil    time.Time
}

// The outcomes of an operation that has not completed.
const (
	outcomeFailed    = "failed"
	outcomeCancelled = "cancelled"
)

type handler = func(context.Context, api.Caller, api.BackupRequest, func(api.Progress)) error

// handler returns the handler that runs an operation and writes its record. A dry run and a refusal, which changes
// nothing, leave no record. Nor does an operation whose kind is "".
func (s *Service) handler(kind evidence.Kind, run func(*operation, context.Context) error) handler {
	return func(ctx context.Context, by api.Caller, r api.BackupRequest, send func(api.Progress)) error {
		o := &operation{Service: s, BackupRequest: r, by: by, send: send}
		// The user may have changed the settings through another host a moment ago.
		o.await(ctx, settleTimeout, func(newest replicated.State) bool {
			return uint64(s.Config.Current().Revision) >= newest.Config.Revision
		})
		name, open, err := s.target(by, r)
		if err != nil {
			return err
		}
		if o.trust, err = s.trust(ctx, r); err != nil {
			return err
		}
		if !s.busy.TryLock() {
			return api.Refusef(replicated.Busy, "host %s is running another backup or restore: try again later", s.Self)
		}
		defer s.busy.Unlock()
		o.facts.Target = name
		o.record = evidence.Record{
			Kind:        kind,
			Text:        string(kind) + ", " + name,
			BeganMs:     time.Now().UnixMilli(),
			RequestedBy: evidence.User{Name: by.Name, Role: by.Role},
		}
		if o.store, err = open(ctx); err == nil {
			err = run(o, ctx)
			o.store.Close()
		}
		if _, refused := err.(*api.Refusal); r.DryRun || refused || kind == "" {
			return err
		}
		return o.end(ctx, err)
	}
}

// end writes the record of an operation whose result is err, and returns the request's result.
func (o *operation) end(ctx context.Context, err error) error {
	r := o.record
	r.EndedMs, r.Backup, r.Outcome = time.Now().UnixMilli(), &o.facts, evidence.OutcomeCompleted
	if err != nil {
		if r.Outcome, r.OutcomeReason = outcomeFailed, fmt.Sprintf("%.2000s", err); ctx.Err() != nil {
			r.Outcome = outcomeCancelled
		}
	}
	written, unwritten := o.Recorder.Write(context.WithoutCancel(ctx), evidence.Draft{Record: r, Since: time.Now()})
	if unwritten != nil {
		return errors.Join(err, fmt.Errorf("write the record: %w", unwritten))
	}
	o.send(api.Progress{
		Text: fmt.Sprintf("%s: %s", r.Text, written.Verdict), Final: true, Record: written.ID,
		Outcome: string(written.Verdict),
	})
	return err
}

// maxSteps keeps a record within evidence.MaxBytes.
const maxSteps = 200

// step reports a completed step, and adds it to the record.
func (o *operation) step(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if len(o.record.Steps) < maxSteps {
		o.record.Steps = append(o.record.Steps, evidence.Step{AtMs: time.Now().UnixMilli(),
			Text: fmt.Sprintf("%.400s", text)})
	}
	o.send(api.Progress{Text: text})
}

// progress reports the progress of a step, at most once a second.
func (o *operation) progress(what string, bytes, total int64) {
	if time.Since(o.lastProgress) >= time.Second {
		o.lastProgress = time.Now()
		o.send(api.Progress{Text: what, Bytes: bytes, Total: total})
	}
}

// read counts n bytes that were read. Except in a restore, it waits as long as backup.rate_mbit_per_s demands.
func (o *operation) read(ctx context.Context, n int64) {
	o.facts.ReadBytes += n
	if o.record.Kind == evidence.Restore || o.record.Kind == evidence.SiteRestore {
		return
	}
	clock.Pause(ctx, time.Until(o.paceUntil))
	bitsPerUs := int64(o.Config.Current().Backup.RateMbitPerS)
	o.paceUntil = time.Now().Add(time.Duration(8*n/bitsPerUs) * time.Microsecond)
}

// openStream opens a stream to a host, which may be this one. The stream is closed when ctx ends.
func openStream[In any](
	ctx context.Context, s *Service, host string, e api.Stream[In], in In,
) (sparse.Stream, error) {
	opening, cancel := context.WithTimeout(ctx, api.CallTimeout)
	defer cancel()
	var conn io.ReadWriteCloser
	var err error
	if at, _ := s.Config.Current().Host(host); host == s.Self {
		conn, err = e.Open(opening, s.mux.As(api.Caller{Name: s.Self, Role: api.ServerRole}), in)
	} else {
		conn, err = rpc.OpenOverLAN(opening, s.Cluster.Peer(host), e, in, len(at.Addresses()))
	}
	if err != nil {
		return sparse.Stream{}, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	return sparse.Stream{ReadWriteCloser: closer{conn, func() { stop() }}}, nil
}

// size formats a number of bytes.
func size(bytes int64) string { return fmt.Sprintf("%.1f MB", float64(bytes)/1e6) }
