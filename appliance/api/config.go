package api

import (
	"fmt"

	"bumpless/appliance/config"
)

// Endpoints for the site's configuration. Each field that a request changes has an effect of its own.
var (
	GetConfig = endpoint[Nothing, Config](Route{
		Name: "config/show", Effect: EffectRead, Hosts: hosts, LargeResponse: true,
		Summary: "show the site's configuration",
	})
	GetConfigHistory = endpoint[Nothing, []ConfigRevision](Route{
		Name: "config/history", Effect: EffectRead, Hosts: hosts, LargeResponse: true,
		Summary: "list the revisions of the configuration",
	})
	ApplyConfig = endpoint[ApplyConfigRequest, ConfigResult](Route{
		Name: "config/apply", Effect: EffectConfigure,
		Summary: "replace the site's configuration",
	})
	RollbackConfig = endpoint[RollbackConfigRequest, ConfigResult](Route{
		Name: "config/rollback", Effect: EffectConfigure,
		Summary: "restore an earlier revision of the configuration",
	})
)

// Config is the site's configuration.
type Config struct {
	// Revision is 0 if the host has only its initial configuration.
	Revision int `json:"revision"`
	// Text is the configuration in YAML. Password hashes are redacted unless the caller is an ENGINEER or a host.
	Text string `json:"text"`
	// Verified is set only for a host. It states what a server has signed, so that a new host accepts nothing older.
	Verified string `json:"verified,omitempty"`
}

// Saved returns the configuration as a new host saves it.
func (c Config) Saved() (config.Saved, error) {
	site, err := c.Site()
	return config.Saved{Site: site, Verified: []byte(c.Verified)}, err
}

// Site parses the configuration.
func (c Config) Site() (config.Site, error) {
	return config.Parse(fmt.Sprintf("revision %d", c.Revision), []byte(c.Text))
}

// ConfigOptions are the options of every change of the whole configuration.
type ConfigOptions struct {
	// Base is the revision that the user has compared the change with. The request is refused if a different revision
	// is current. 0 accepts any revision.
	Base int `json:"base,omitempty"`
	// Prune allows the change to remove guests.
	Prune bool `json:"prune,omitempty"`
	// Comment is stored in the history.
	Comment string `json:"comment,omitempty"`
	DryRun  bool   `json:"dry_run,omitempty"`
}

// ApplyConfigRequest replaces the configuration.
type ApplyConfigRequest struct {
	// Text is the new configuration in YAML, without references to SCL files. File is its name in error messages.
	Text string `json:"text"`
	File string `json:"file,omitempty"`
	// Restored maps each guest whose files a restore replaces to the server that gets its disks. The present files of
	// these guests are not checked, so a dry run before the replacement has the same result as the request after it.
	// New guests stay stopped.
	Restored map[string]string `json:"restored,omitempty"`
	ConfigOptions
}

// RollbackConfigRequest commits the content of an earlier revision as a new one.
type RollbackConfigRequest struct {
	// Revision is the revision to restore; 0 means the previous revision.
	Revision int `json:"revision,omitempty"`
	ConfigOptions
}

// ConfigResult describes a change of the configuration.
type ConfigResult struct {
	// Revision is the current revision after the request. After a dry run, it is the revision that Changes refer to.
	Revision int `json:"revision"`
	// Changes is empty if the configuration already was as requested.
	Changes []config.Change `json:"changes"`
	// Notes describe consequences of the change, and the steps that must follow it.
	Notes []string `json:"notes,omitempty"`
}

// ConfigRevision is one entry of the configuration's history.
type ConfigRevision struct {
	Revision int `json:"revision"`
	// By is the user who committed the revision. AtMs is the time of the commit, in milliseconds since 1970, by the
	// clock of the host that received the request.
	By   Caller `json:"by"`
	AtMs int64  `json:"at_ms"`
	// Summary names the parts that changed, such as "settings changed, guest main1 added".
	Summary string `json:"summary"`
	Comment string `json:"comment,omitempty"`
}
