package api

import (
	"time"

	"bumpless/ha/agent"
)

// Endpoints for guests.
var (
	GetDefinition = endpoint[GuestNameRequest, GuestDefinition](Route{
		Name: "guest/definition", Effect: EffectRead, Hosts: hosts,
		Summary: "show the definition of a guest",
	})
	AddGuest = endpoint[GuestRequest, Accepted](Route{
		Name: "guest/add", Effect: EffectHostFiles,
		Summary: "add guests to the site, all or none",
	})
	EditGuest = endpoint[GuestRequest, Accepted](Route{
		Name: "guest/edit", Effect: EffectOperate,
		Summary: "replace the definition of a guest",
	})
	ResizeGuest = endpoint[ResizeRequest, Accepted](Route{
		Name: "guest/resize", Effect: EffectOperate,
		Summary: "change a guest's memory, vCPUs or disk sizes; takes effect at its next start",
	})
	RemoveGuest = endpoint[GuestActionRequest, Accepted](Route{
		Name: "guest/remove", Effect: EffectDiscard,
		Summary: "remove a stopped guest from the site; its disks are kept until `disk delete`",
	})
	SetFirmware = endpoint[FirmwareRequest, Accepted](Route{
		Name: "guest/set-firmware", Effect: EffectGuestSystem,
		Summary: "replace the UEFI variables and TPM state of a stopped guest",
	})
	StartGuest = endpoint[PowerRequest, Accepted](Route{
		Name: "guest/start", Effect: EffectOperate,
		Summary: "start a guest",
	})
	StopGuest = endpoint[PowerRequest, Accepted](Route{
		Name: "guest/stop", Effect: EffectInterrupt, Gated: true,
		Summary: "shut a guest down and keep it off",
	})
	RestartGuest = endpoint[PowerRequest, Accepted](Route{
		Name: "guest/restart", Effect: EffectInterrupt, Gated: true,
		Summary: "shut a guest down and start it again on its host",
	})
	WatchConsole = watch[ConsoleRequest, ConsoleLine](Route{
		Name: "guest/console", Effect: EffectAccess, Hosts: servers, Frequent: true,
		Summary: "follow a guest's serial output, also across moves",
	})
	WriteConsole = endpoint[TypeRequest, Nothing](Route{
		Name: "guest/console-input", Effect: EffectAccess, Hosts: servers, Frequent: true,
		Summary: "write to a guest's serial console",
	})
	PeerCheckGuest = endpoint[CheckGuestRequest, GuestCheck](Route{
		Name: "peer/check-guest", Effect: EffectInternal, Hosts: hosts,
		Summary: "check whether this host can run a guest",
	})
	PeerCheckClaim = endpoint[agent.Claim, ClaimCheck](Route{
		Name: "peer/check-claim", Effect: EffectInternal, Hosts: servers,
		Summary: "check whether this host knows a reason against a start without a quorum",
	})
)

// ClaimCheck is a host's answer when another host asks whether it may start a guest without a quorum (PeerCheckClaim).
type ClaimCheck struct {
	// Objection is the reason why the asking host must not start the guest, or "" if the answering host knows of none.
	Objection string `json:"objection,omitempty"`
}

// FirmwareRequest replaces the UEFI variables and TPM state of a stopped guest. It must be sent to a server. Without
// Firmware and SetAside, the guest gets new variables and a new TPM.
type FirmwareRequest struct {
	Guest string `json:"guest"`
	// Firmware is the new state. See NewGuest.Firmware.
	Firmware []byte `json:"firmware,omitempty"`
	// SetAside names a state that the server has set aside, which becomes the new state.
	SetAside string `json:"set_aside,omitempty"`
	// KeepTPM replaces only the UEFI variables.
	KeepTPM bool `json:"keep_tpm,omitempty"`
	DryRun  bool `json:"dry_run,omitempty"`
}

// GuestRequest adds a guest or replaces its definition.
type GuestRequest struct {
	// Guest names the guest to edit. A new guest takes its name from Definition.
	Guest string `json:"guest,omitempty"`
	// Definition is the guest's definition in YAML. File is its file name, for error messages.
	Definition string `json:"definition,omitempty"`
	File       string `json:"file,omitempty"`
	// PrevIndex is the GuestDefinition.Index of the definition that the user edited.
	PrevIndex uint64 `json:"prev_index,omitempty"`
	// Firmware holds a new guest's first UEFI variables and TPM state. See NewGuest.Firmware.
	Firmware []byte `json:"firmware,omitempty"`
	// More lists further guests to add in the same revision. Either all guests are added, or none.
	More []NewGuest `json:"more,omitempty"`
	// Off adds the guest without starting it.
	Off    bool `json:"off,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// NewGuest is a guest to add.
type NewGuest struct {
	// Definition is the guest's definition in YAML. File is its file name, for error messages.
	Definition string `json:"definition"`
	File       string `json:"file,omitempty"`
	// Firmware holds the guest's first UEFI variables and TPM state, as packed by package firmware. It may be empty.
	Firmware []byte `json:"firmware,omitempty"`
}

// ResizeRequest changes the size of a guest.
type ResizeRequest struct {
	Guest  string    `json:"guest"`
	Size   GuestSize `json:"size"`
	DryRun bool      `json:"dry_run,omitempty"`
}

// GuestActionRequest names the guest of a request that has no other parameters.
type GuestActionRequest struct {
	Guest  string `json:"guest"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// GuestSize is the size that a guest has from its next start. Zero or omitted values stay unchanged.
type GuestSize struct {
	MemoryMiB int `json:"memory_mib,omitempty"`
	VCPUs     int `json:"vcpus,omitempty"`
	// DisksMiB maps the paths of local disks to their new sizes in MiB.
	DisksMiB map[string]int `json:"disks_mib,omitempty"`
}

// GuestNameRequest names a guest.
type GuestNameRequest struct {
	Guest string `json:"guest"`
}

// GuestDefinition is the stored configuration of one guest.
type GuestDefinition struct {
	Guest string `json:"guest"`
	Text  string `json:"text"` // YAML
	// Index is the Raft log index at which the definition was committed.
	Index uint64 `json:"index"`
	// PendingRestart is true if the guest still runs with an older definition.
	PendingRestart bool `json:"pending_restart,omitempty"`
	// DiskHost is the only host that has the current data of the guest's local disks. It is "" if the guest has no
	// local disks or has never run.
	DiskHost string `json:"disk_host,omitempty"`
}

// DefaultShutdownTimeout is the usual time for a guest to shut down before it is killed. A Windows server that installs
// updates takes longer.
const DefaultShutdownTimeout = 3 * time.Minute

// PowerRequest starts, stops or restarts a guest.
type PowerRequest struct {
	Guest string `json:"guest"`
	// RestoreHost is the server whose restore stops the guest, and will start it again.
	RestoreHost string `json:"restore_host,omitempty"`
	// GraceMs is how long a stop or restart waits for the guest to shut down, in milliseconds. 0 kills the guest
	// immediately.
	GraceMs int `json:"grace_ms,omitempty"`
	// Force stops or restarts the guest even if its partner is not able to trip. It needs the role ENGINEER.
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// CheckGuestRequest asks a host whether it could run a guest.
type CheckGuestRequest struct {
	// Definition is the guest's definition in YAML. If it is empty, the host checks only that it has the QEMU binary
	// that Site names.
	Definition string `json:"definition"`
	// Site is a proposed configuration in YAML. If it is set, the host checks against it, not the current one.
	Site string `json:"site,omitempty"`
	// New is true if the guest does not run yet. No other process may then have its disks open.
	New bool `json:"new,omitempty"`
	// DisksPending is true if disks that are created from an image need not exist yet.
	DisksPending bool `json:"disks_pending,omitempty"`
	// Restored is true if a restore supplies all files of the guest, so that none needs to exist yet.
	Restored bool `json:"restored,omitempty"`
}

// GuestCheck is the response to a CheckGuestRequest.
type GuestCheck struct {
	// Missing lists what the host lacks. It is empty if the host can run the guest.
	Missing []string `json:"missing"`
	// HasDisks is true if the image files of all the guest's local disks exist on the host.
	HasDisks bool `json:"has_disks"`
	// DisksModifiedMs is the time of the last write to any of the guest's local disks, in milliseconds since 1970. It
	// is 0 if the host has none of them.
	DisksModifiedMs int64 `json:"disks_modified_ms,omitempty"`
	// DisksInUse lists the disks that another process has open. DisksWrongFormat lists the disks whose format differs
	// from the definition. A new guest cannot use either kind.
	DisksInUse       []string `json:"disks_in_use,omitempty"`
	DisksWrongFormat []string `json:"disks_wrong_format,omitempty"`
	// Images describes the files that the host has at the paths of the guest's local disks.
	Images []LocalImage `json:"images,omitempty"`
}

// BlockDevice identifies a block device, so that two hosts can check that a path refers to the same disk. A field is ""
// or 0 if the device has no such attribute.
type BlockDevice struct {
	SizeBytes int64  `json:"size_bytes,omitempty"`
	LVM       string `json:"lvm,omitempty"`  // UUID of the logical volume
	WWID      string `json:"wwid,omitempty"` // World Wide Identifier of the disk or LUN
}

// ConsoleRequest asks for the output of a guest's serial console.
type ConsoleRequest struct {
	Guest string `json:"guest"`
	// NoFollow ends the response after the buffered output, which is at most 64 KiB.
	NoFollow bool `json:"no_follow,omitempty"`
	// Local ends the response when the guest does not run on the called host.
	Local bool `json:"local,omitempty"`
}

// ConsoleLine is a chunk of a guest's serial output. The last chunk has Final set.
type ConsoleLine struct {
	Text []byte `json:"text,omitempty"`
	// Host is the host that runs the guest. It is set only when that host has changed.
	Host  string `json:"host,omitempty"`
	Final bool   `json:"final,omitempty"`
}

// TypeRequest sends input to a guest's serial console.
type TypeRequest struct {
	Guest string `json:"guest"`
	Text  []byte `json:"text"`
}
