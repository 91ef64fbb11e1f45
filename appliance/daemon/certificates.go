package daemon

import (
	"path/filepath"
	"slices"
	"sync/atomic"

	"bumpless/appliance/config"
	"bumpless/ha/replicated"
	"bumpless/migrate/link"
)

// certificates holds the paths of this host's TLS files and the cluster's list of revoked certificates.
type certificates struct {
	files   link.Files
	revoked atomic.Pointer[[]replicated.Revocation] // nil until the first cluster state arrives
}

func certificatesOf(s config.Site, host string) *certificates {
	file := func(name string) string { return filepath.Join(s.PKIDir, name) }
	return &certificates{files: link.Files{Cert: file(host + ".crt"), Key: file(host + ".key"), CA: file("ca.crt")}}
}

// forGateway returns the TLS files for a migration process (gateway). It includes the revoked serial numbers, because
// that process cannot read the cluster state.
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

// setRevoked stores the current revocation list and reports whether it has grown.
func (c *certificates) setRevoked(list []replicated.Revocation) (more bool) {
	more = len(list) > len(c.revocations())
	c.revoked.Store(&list)
	return more
}

// isRevoked reports whether the certificate with the given serial number is revoked.
func (c *certificates) isRevoked(serial string) bool {
	return slices.ContainsFunc(c.revocations(), func(r replicated.Revocation) bool { return r.Serial == serial })
}
