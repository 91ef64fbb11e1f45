package daemon

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"io"
	"os"
	"path/filepath"
	"sync"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/evidence/recorder"
	"bumpless/appliance/evidence"
)

// buildRecorder constructs the recorder. It only logs errors, because guests do not depend on records.
func (d *Daemon) buildRecorder(o Options) {
	store, err := evidence.Open(filepath.Join(d.site.StateDir, "records"))
	if err != nil {
		d.log.Warn("cannot read all records; guests are not affected", "error", err)
	}
	if damaged := store.Damaged(); len(damaged) > 0 {
		d.log.Warn("damaged records were moved to records/damaged in state_dir", "files", damaged)
	}
	credentials := d.trust.Credentials()
	authority := func() *x509.CertPool {
		pool, err := evidence.ParseAuthority(d.trust.Files.CA, credentials.CAs())
		if err != nil {
			d.log.Warn("cannot use the CA's certificate; this host will not store other hosts' records", "error", err)
			return x509.NewCertPool()
		}
		return pool
	}
	d.recorder = recorder.New(recorder.Deps{
		Log:       d.log,
		Config:    d.config.Live,
		Self:      d.self.Name,
		Loop:      d.loop,
		Leader:    d.raft.Leader,
		Others:    d.cluster.Others,
		Peer:      d.cluster.Peer,
		Facts:     factsOf(d.config.Live, o),
		Presence:  d.presence,
		Store:     store,
		Signer:    evidence.NewSigner(credentials.Pair),
		Authority: authority,
		Written: func(r evidence.Record) {
			for _, a := range recorder.AlarmsOf(r) {
				d.alarms.Latch(a)
			}
		},
		// The recorder and the control backend use each other; the backend is constructed later.
		Progress: func(ctx context.Context, r api.OperationRequest, send func(api.Progress)) error {
			return d.control.Progress(ctx, r, send)
		},
	})
}

// factsOf returns a function that describes this host's program and configuration for a signed record.
func factsOf(cfg *config.Live, o Options) func() evidence.Host {
	hash := sync.OnceValue(func() string { return digest(program) })
	return func() evidence.Host {
		sum := sha256.Sum256(cfg.Current().YAML())
		return evidence.Host{Name: o.Host, Release: o.Release, Program: hash(), SiteFile: hex.EncodeToString(sum[:])}
	}
}

// digest returns the SHA-256 hash of a file in hexadecimal, or "" if the file cannot be read.
func digest(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, f); err != nil {
		return ""
	}
	return hex.EncodeToString(sum.Sum(nil))
}
