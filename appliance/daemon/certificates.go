package daemon

import (
	"path/filepath"
	"slices"
	"sync/atomic"

	"bumpless/appliance/config"
	"bumpless/ha/replicated"
	"bumpless/migrate/link"
)

// certificates of this host, and those that the log has revoked.
type certificates struct {
	files   link.Files
	revoked atomic.Pointer[[]replicated.Revocation] // nil before the log has told a state
}

func certificatesOf(s config.Site, host string) *certificates {
	file := func(name string) string { return filepath.Join(s.PKIDir, name) }
	return &certificates{files: link.Files{Cert: file(host + ".crt"), Key: file(host + ".key"), CA: file("ca.crt")}}
}

// forGateway has the revoked ones too: a gateway does not read the log.
func (c *certificates) forGateway() link.Files {
	f := c.files
	for _, r := range c.revocations() {
		f.Revoked = append(f.Revoked, r.Serial)
	}
	return f
}

func (c *certificates) revocations() []replicated.Revocation {
	if list := c.revoked.Load(); list != nil {
		return *list
	}
	return nil
}

// note what the newest state has; true: there are more than before.
func (c *certificates) note(list []replicated.Revocation) (more bool) {
	more = len(list) > len(c.revocations())
	c.revoked.Store(&list)
	return more
}

// isRevoked tells whether the log has revoked the certificate with that serial number.
func (c *certificates) isRevoked(serial string) bool {
	return slices.ContainsFunc(c.revocations(), func(r replicated.Revocation) bool { return r.Serial == serial })
}
