package daemon

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"io"
	"os"
	"path/filepath"
	"sync"

	"bumpless/appliance/audit"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/recorder"
	"bumpless/appliance/stationbus"
)

// buildRecorder never fails: guests do not depend on records.
func (n *Node) buildRecorder(o Options) {
	store, err := audit.Open(filepath.Join(n.site.StateDir, "records"))
	if err != nil {
		n.log.Warn("signed records", "error", err)
	}
	if damaged := store.Damaged(); len(damaged) > 0 {
		n.log.Warn("damaged records were set aside, in the folder records/damaged of state_dir", "files", damaged)
	}
	signer, err := audit.LoadSigner(n.certs.files.Cert, n.certs.files.Key)
	if err != nil {
		n.log.Warn("this host signs no records", "error", err)
	}
	authority, err := audit.Authority(n.certs.files.CA)
	if err != nil {
		n.log.Warn("records of other hosts are not kept", "error", err)
		authority = x509.NewCertPool()
	}
	n.recorder = &recorder.Recorder{Ctx: n.ctx, Log: n.log, Config: n.config.Live, Self: n.self.Name, Loop: n.loop, Timing: n.timing,
		Leader: n.raft.Leader, Others: n.cluster.Others, Peer: n.cluster.Peer, Facts: factsOf(n.config.Live, o),
		Presence: stationbus.NewPresence(n.config.Live, n.self.Name, n.log), Store: store, Signer: signer, Authority: authority}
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
