package api

import "bumpless/appliance/config"

// ConfigResult describes a change of the configuration.
type ConfigResult struct {
	// Revision is in force after the request. After a dry run, it is the revision that Changes refer to.
	Revision int `json:"revision"`
	// Changes is empty if the configuration already was as requested.
	Changes []config.Change `json:"changes"`
	// Notes describe consequences of the change, and the steps that must follow it.
	Notes []string `json:"notes,omitempty"`
}
