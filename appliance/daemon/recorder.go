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
	"bumpless/appliance/audit"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/recorder"
)

// buildRecorder never fails: guests do not depend on records.
func (d *Daemon) buildRecorder(o Options) {
	store, err := audit.Open(filepath.Join(d.site.StateDir, "records"))
	if err != nil {
		d.log.Warn("signed records", "error", err)
	}
	if damaged := store.Damaged(); len(damaged) > 0 {
		d.log.Warn("damaged records were set aside, in the folder records/damaged of state_dir", "files", damaged)
	}
	signer, err := audit.LoadSigner(d.certs.files.Cert, d.certs.files.Key)
	if err != nil {
		d.log.Warn("this host signs no records", "error", err)
	}
	authority, err := audit.Authority(d.certs.files.CA)
	if err != nil {
		d.log.Warn("records of other hosts are not kept", "error", err)
		authority = x509.NewCertPool()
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
		Signer:    signer,
		Authority: authority,
		// The recorder and the control backend use each other; the backend is constructed later.
		Progress: func(ctx context.Context, r api.ProgressRequest, send func(api.Progress)) error {
			return d.control.Progress(ctx, r, send)
		},
	})
}

// factsOf returns a function that describes this host's program and configuration for a signed record.
func factsOf(cfg *config.Live, o Options) func() audit.Host {
	program := sync.OnceValue(func() string { return digest("/proc/self/exe") })
	return func() audit.Host {
		sum := sha256.Sum256(cfg.Current().YAML())
		return audit.Host{Name: o.Host, Release: o.Release, Program: program(), SiteFile: hex.EncodeToString(sum[:])}
	}
}

// digest of a file, "" when it cannot be read.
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
