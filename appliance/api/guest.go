package api

// Requests about guests.
var (
	GetDefinition = endpoint[GuestNameRequest, GuestDefinition](Route{
		Name: "guest/definition", Effect: EffectRead, Roles: everyone,
		Summary: "show the definition of a guest",
	})
	AddGuest = endpoint[GuestRequest, Accepted](Route{
		Name: "guest/add", Effect: EffectConfigure, Roles: operators,
		Summary: "add a guest to the site",
	})
	EditGuest = endpoint[GuestRequest, Accepted](Route{
		Name: "guest/edit", Effect: EffectConfigure, Roles: operators,
		Summary: "replace the definition of a guest",
	})
	ResizeGuest = endpoint[ResizeRequest, Accepted](Route{
		Name: "guest/resize", Effect: EffectConfigure, Roles: operators,
		Summary: "change a guest's memory, vCPUs or disk sizes from its next start on",
	})
	RemoveGuest = endpoint[GuestActionRequest, Accepted](Route{
		Name: "guest/remove", Effect: EffectConfigure, Roles: operators,
		Summary: "remove a stopped guest from the site; its disks stay",
	})
	UseReplica = endpoint[GuestActionRequest, Accepted](Route{
		Name: "guest/use-replica", Effect: EffectConfigure, Roles: engineers,
		Summary: "start a guest from an outdated replica; later writes are lost",
	})
	StartGuest = endpoint[PowerRequest, Accepted](Route{
		Name: "guest/start", Effect: EffectOperate, Roles: operators,
		Summary: "start a guest",
	})
	StopGuest = endpoint[PowerRequest, Accepted](Route{
		Name: "guest/stop", Effect: EffectInterrupt, Roles: operators,
		Summary: "shut a guest down and keep it off",
	})
	RestartGuest = endpoint[PowerRequest, Accepted](Route{
		Name: "guest/restart", Effect: EffectInterrupt, Roles: operators,
		Summary: "shut a guest down and start it again on its host",
	})
	PauseGuest = endpoint[PowerRequest, Accepted](Route{
		Name: "guest/pause", Effect: EffectInterrupt, Roles: operators,
		Summary: "pause a guest's vCPUs; it keeps its memory",
	})
	UnpauseGuest = endpoint[PowerRequest, Accepted](Route{
		Name: "guest/unpause", Effect: EffectOperate, Roles: operators,
		Summary: "let a paused guest continue",
	})
	WatchConsole = watch[ConsoleRequest, ConsoleLine](Route{
		Name: "guest/console", Effect: EffectAccess, Roles: operatorsOrHosts, Frequent: true,
		Summary: "follow a guest's serial output, also across moves",
	})
	WriteConsole = endpoint[TypeRequest, Nothing](Route{
		Name: "guest/console-input", Effect: EffectAccess, Roles: operatorsOrHosts, Frequent: true,
		Summary: "write to a guest's serial line",
	})
	PeerCheckGuest = endpoint[CheckGuestRequest, GuestCheck](Route{
		Name: "peer/check-guest", Effect: EffectInternal, Roles: hosts,
		Summary: "check whether this host can run a guest",
	})
)

// GuestRequest adds a guest or replaces its definition.
type GuestRequest struct {
	// Guest to edit; a new one is named by its definition.
	Guest string `json:"guest,omitempty"`
	// Definition in YAML, and the name of its file, for errors.
	Definition string `json:"definition,omitempty"`
	File       string `json:"file,omitempty"`
	// PrevIndex is GuestDefinition.Index of what was edited.
	PrevIndex uint64 `json:"prev_index,omitempty"`
	// Off: do not start a new guest.
	Off    bool `json:"off,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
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

// GuestSize is what a guest has from its next start on. What is 0 or left out stays as it is.
type GuestSize struct {
	MemoryMiB int `json:"memory_mib,omitempty"`
	VCPUs     int `json:"vcpus,omitempty"`
	// DisksMiB are sizes of local disks, by their paths.
	DisksMiB map[string]int `json:"disks_mib,omitempty"`
}

// GuestNameRequest names a guest.
type GuestNameRequest struct {
	Guest string `json:"guest"`
}

// GuestDefinition is what a guest is started from.
type GuestDefinition struct {
	Guest string `json:"guest"`
	Text  string `json:"text"` // YAML
	// Index of the log at which it was entered.
	Index uint64 `json:"index"`
	// PendingRestart: the guest runs with an earlier one, and changes when it is started anew.
	PendingRestart bool `json:"pending_restart,omitempty"`
	// DiskHost is the only host that has what the guest wrote to its local disks; "" where it has
	// none, or has never run.
	DiskHost string `json:"disk_host,omitempty"`
}

// PowerRequest starts, stops, restarts or pauses a guest.
type PowerRequest struct {
	Guest string `json:"guest"`
	// GraceMs is how long the guest may take to shut itself down for a stop or a restart; 0 kills it.
	GraceMs int  `json:"grace_ms,omitempty"`
	DryRun  bool `json:"dry_run,omitempty"`
}

// CheckGuestRequest asks a host whether it could run a guest.
type CheckGuestRequest struct {
	// Definition of the guest. If it is empty, the host checks only that it has the QEMU binary of Site.
	Definition string `json:"definition"`
	// Site is a proposed configuration, in YAML, whose settings count instead of the current ones.
	Site string `json:"site,omitempty"`
	// New: the guest does not run yet, and nobody else may have its disks open.
	New bool `json:"new,omitempty"`
	// DisksPending: those that are made of an image need not be there yet.
	DisksPending bool `json:"disks_pending,omitempty"`
}

// GuestCheck is its answer.
type GuestCheck struct {
	// Missing is what the host lacks; empty when it can run the guest.
	Missing []string `json:"missing"`
	// HasDisks: the images of all its local disks are there.
	HasDisks bool `json:"has_disks"`
	// DisksModifiedMs: when the newest of its local disks was written to last, in ms since 1970; 0 where
	// there is none.
	DisksModifiedMs int64 `json:"disks_modified_ms,omitempty"`
	// DisksInUse and DisksWrongFormat keep a new guest from its disks: another program has them open,
	// or they are of another format than the definition says.
	DisksInUse       []string `json:"disks_in_use,omitempty"`
	DisksWrongFormat []string `json:"disks_wrong_format,omitempty"`
	// SharedDevices by path: those of its shared disks that are block devices there.
	SharedDevices map[string]BlockDevice `json:"shared_devices,omitempty"`
}

// BlockDevice is by what two hosts find out whether they mean the same disk. A field is "" or 0 where
// the device has none.
type BlockDevice struct {
	SizeBytes int64  `json:"size_bytes,omitempty"`
	LVM       string `json:"lvm,omitempty"`  // UUID of the logical volume
	WWID      string `json:"wwid,omitempty"` // of the disk, or of the LUN
}

// ConsoleRequest follows a guest's serial line.
type ConsoleRequest struct {
	Guest string `json:"guest"`
	// NoFollow: end after what the guest said so far, at most 64 KiB.
	NoFollow bool `json:"no_follow,omitempty"`
	// Local: end when the guest does not run on the asked host.
	Local bool `json:"local,omitempty"`
}

// ConsoleLine is a part of what a guest says; the last one is Final.
type ConsoleLine struct {
	Text []byte `json:"text,omitempty"`
	// Host that the guest runs on, when that has changed.
	Host  string `json:"host,omitempty"`
	Final bool   `json:"final,omitempty"`
}

// TypeRequest types at a guest's serial line.
type TypeRequest struct {
	Guest string `json:"guest"`
	Text  []byte `json:"text"`
}
