package testbed

import (
	"errors"
	"path/filepath"

	"bumpless/appliance/config"
)

// Provision writes the host file and the saved configuration of a site file below the directory root. The host is then
// like a member that has lost its Raft log. This is much faster than forming a site with tokens; see Cluster.Enrol.
func Provision(root, hostFile, siteFile string) error {
	site, err := config.Load(siteFile)
	if err != nil {
		return err
	}
	site.Revision = 0
	return errors.Join(config.Saved{Site: site}.Write(filepath.Join(root, site.StateDir)),
		site.Local().Write(filepath.Join(root, hostFile)))
}
