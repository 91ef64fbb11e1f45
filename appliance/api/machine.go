package api

import (
	"fmt"
	"path/filepath"
	"strings"
)

// Endpoints for an appliance's software. The daemon authorises the requests and forwards them to the process that
// manages the appliance, at MachineSocket.
var (
	GetVersions = endpoint[VersionsRequest, Versions](Route{
		Name: "machine/versions", Effect: EffectRead, Hosts: hosts,
		Summary: "show the installed versions of an appliance",
	})
	MarkUpdating = endpoint[MarkUpdatingRequest, Nothing](Route{
		Name: "machine/mark-updating", Effect: EffectInstall,
		Summary: "record which update has taken this host out of service",
	})
	UploadBundle = endpoint[BundlePart, Nothing](Route{
		Name: "machine/upload-bundle", Effect: EffectInstall, Frequent: true,
		Summary: "upload the next part of an update bundle, or an earlier part again",
	})
	ReadBundle = endpoint[ReadBundleRequest, ReleasePart](Route{
		Name: "machine/read-bundle", Effect: EffectInstall, Frequent: true, LargeResponse: true,
		Summary: "return a part of the update bundle of the running version",
	})
	InstallBundle = endpoint[InstallRequest, Nothing](Route{
		Name: "machine/install", Effect: EffectInstall,
		Summary: "start to install the uploaded bundle; machine/versions shows the result",
	})
	Reboot = endpoint[Nothing, Nothing](Route{
		Name: "machine/reboot", Effect: EffectInstall,
		Summary: "reboot into the next version; refused while guests run on this host",
	})
)

// MachineSocket is the unix socket of the process that manages an appliance's software. It does not exist on a host
// that was installed by hand.
const MachineSocket = "/run/machine.sock"

// MachineFaults is the directory in which an appliance keeps the text of each of its own alarms.
const MachineFaults = "/run/machine-faults"

// FileIn returns the path of the cause's file in a directory like MachineFaults.
func (c AlarmCause) FileIn(dir string) string { return filepath.Join(dir, string(c.ID)+"."+c.Name) }

// VersionsRequest names the appliance whose versions are wanted. "" means the called host.
type VersionsRequest struct {
	Host string `json:"host,omitempty"`
}

// Versions lists the software versions that are installed on an appliance.
type Versions struct {
	Running string `json:"running"`
	// Good is the version that boots by default, and Previous was the good version before it. Trial is installed but
	// has not passed its health check yet. Refused lists the versions that were rolled back.
	Good     string   `json:"good"`
	Previous string   `json:"previous,omitempty"`
	Trial    string   `json:"trial,omitempty"`
	Refused  []string `json:"refused,omitempty"`
	// Ended is the cause of the last shutdown: power, watchdog, unhealthy or ordered.
	Ended string `json:"last_run_ended_by,omitempty"`
	// UpdatingTo is the version whose update has taken this host out of service.
	UpdatingTo string `json:"updating_to,omitempty"`
	// Installing is true while InstallBundle is in progress. If the installation fails, Problem holds the error.
	Installing bool   `json:"installing,omitempty"`
	Problem    string `json:"problem,omitempty"`
	// Boot is a random ID that changes each time the host boots.
	Boot string `json:"boot"`
}

// Describe returns the versions in one line.
func (v Versions) Describe() string {
	text := "runs " + v.Running
	for _, part := range [][2]string{
		{"good", v.Good},
		{"previous", v.Previous},
		{"on trial", v.Trial},
		{"rolled back", strings.Join(v.Refused, ", ")},
		{"last run ended by", v.Ended},
	} {
		if part[1] != "" {
			text += fmt.Sprintf(", %s %s", part[0], part[1])
		}
	}
	return text
}

// MarkUpdatingRequest records that this host is being updated to Version. An empty Version withdraws that.
type MarkUpdatingRequest struct {
	Version string `json:"version"`
}

// BundlePart is a chunk of an update bundle, of at most MaxBundlePart bytes.
type BundlePart struct {
	Offset int64  `json:"offset"`
	Data   []byte `json:"data"`
}

// MaxBundlePart is the maximum size of a BundlePart's data, in bytes. It keeps the base64-encoded request below the
// server's size limit.
const MaxBundlePart = 512 << 10

// ReadBundleRequest names the first byte of a ReleasePart.
type ReadBundleRequest struct {
	Offset int64 `json:"offset"`
}

// ReleasePart has at most MaxBundlePart bytes of the bundle of a host's running version. Size is the size of the whole
// bundle in bytes.
type ReleasePart struct {
	Size int64  `json:"size"`
	Data []byte `json:"data"`
}

// InstallRequest starts the installation of the uploaded bundle.
type InstallRequest struct {
	// Retry allows a version that this host has rolled back before.
	Retry bool `json:"retry,omitempty"`
	// Downgrade allows a version that is older than the running version.
	Downgrade bool `json:"downgrade,omitempty"`
}

// NoAppliance is the error code that a host returns for appliance requests if it was installed by hand.
const NoAppliance = "not-appliance"
