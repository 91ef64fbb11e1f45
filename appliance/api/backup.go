package api

import (
	"cmp"
	"strings"
	"time"
)

// Endpoints for backups. Only a server handles them.
var (
	CreateBackup = work[BackupRequest]("backup", Route{
		Name: "backup/create", Effect: EffectOperate, Gated: true,
		Summary: "back up the site, or keep a local backup of one guest on the servers",
	})
	ListCopies = watch[BackupRequest, Copy](Route{
		Name: "backup/list", Effect: EffectRead, Hosts: hosts,
		Summary: "list the backups, or all copies from which one guest can be restored",
	})
	VerifyBackup = work[BackupRequest]("verify", Route{
		Name: "backup/verify", Effect: EffectOperate,
		Summary: "check the signature and the hashes of a backup; with the key, restore it into scratch files",
	})
	DeleteBackup = work[BackupRequest]("delete-backup", Route{
		Name: "backup/delete", Effect: EffectDiscard,
		Summary: "delete a backup, and the data that no other backup shares",
	})
	Restore = work[BackupRequest]("restore", Route{
		Name: "backup/restore", Effect: EffectGuestSystem, Gated: true,
		Summary: "return a guest to a copy of its data, or the whole site to a backup",
	})
	PeerOpenBackups = stream[Nothing](Route{
		Name: "peer/open-backups", Effect: EffectInternal, Hosts: servers,
		Summary: "serve this host's local backups by SFTP",
	})
	LendDirectory = stream[LendRequest](Route{
		Name: "backup/lend-directory", Effect: EffectOperate,
		Summary: "serve a directory of the caller by SFTP, for the caller's next backup request",
	})
	GetBackupLogin = endpoint[BackupLoginRequest, BackupLogin](Route{
		Name: "backup/login", Effect: EffectRead, Hosts: hosts,
		Summary: "show the public key with which a server logs in at the backup server",
	})
	PeerReadGuest = stream[ReadGuestRequest](Route{
		Name: "peer/read-guest", Effect: EffectInternal, Hosts: servers,
		Summary: "read a guest's files, and its disks as they are at one instant",
	})
	PeerRestoreFile = stream[RestoreFileRequest](Route{
		Name: "peer/restore-file", Effect: EffectInternal, Hosts: servers,
		Summary: "write a guest's disk or file to a scratch file, and then put it in its place",
	})
)

// BackupRequest holds the parameters of all operations on backups.
type BackupRequest struct {
	// Lent is the Token of a directory that the caller serves. If it is "", backup.target is used.
	Lent string `json:"lent,omitempty"`
	// Copy selects what to verify, delete or restore. The default is the newest suitable backup of the site.
	Copy CopyName `json:"copy,omitempty"`
	// Disk is the path of the disk that an uploaded image replaces. It may be "" if the guest has one writable disk.
	Disk string `json:"disk,omitempty"`
	// Guest is the guest to back up locally, to list the copies of, or to restore. All restores the whole site.
	Guest string `json:"guest,omitempty"`
	All   bool   `json:"all,omitempty"`
	// Key is the text of the private key's file. The server neither stores nor logs it.
	Key string `json:"key,omitempty"`
	// SignedBy is the certificate of the CA whose hosts signed the backup, in PEM. Revocations then do not apply. If it
	// is "", the site's CA is used.
	SignedBy string `json:"signed_by,omitempty"`
	// Off leaves restored guests stopped.
	Off bool `json:"off,omitempty"`
	// GraceMs is as in PowerRequest, for a guest that a restore stops.
	GraceMs int `json:"grace_ms,omitempty"`
	// Force proceeds although a guest's partner is not able to trip. It needs the role ENGINEER.
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// CopyName names a copy of guests' data. It is a kind, which may be followed by a colon and a selector.
type CopyName string

// The kinds of copies. ID is the ID or the number of a backup; without it, the name means the newest one.
const (
	FromBackup  = "backup"  // backup:ID, a backup of the site
	FromLocal   = "local"   // local:ID, a local backup of one guest
	FromReplica = "replica" // the replica of the guest's disks, although it is outdated
	FromDisks   = "disks"   // disks:HOST, the images on a server; disks:HOST:FILE first puts back a set-aside file
	FromImage   = "image"   // image:HOST:IMAGE, like disks:HOST, but it first creates a disk from an uploaded image
)

// NewCopyName returns the name with the given kind and parts of the selector.
func NewCopyName(parts ...string) CopyName { return CopyName(strings.Join(parts, ":")) }

// Split returns the kind and the selector. The empty name has the kind FromBackup.
func (n CopyName) Split() (kind, selector string) {
	kind, selector, _ = strings.Cut(cmp.Or(string(n), FromBackup), ":")
	return kind, selector
}

// Kind returns the name's kind.
func (n CopyName) Kind() string {
	kind, _ := n.Split()
	return kind
}

// Copy describes a backup, or other data from which a guest can be restored.
type Copy struct {
	Name   CopyName `json:"name"`
	AtMs   int64    `json:"at_ms"` // the time of its data, since 1970; 0 if it is unknown
	Guests []string `json:"guests"`
	Lacks  []string `json:"lacks,omitempty"` // the guests that a backup could not read
	// Hosts lists the servers that are known to have it. It is empty for a backup of the site.
	Hosts []string `json:"hosts,omitempty"`
	// Bytes is the stored size, including the data that a backup shares with others. It is 0 for a replica.
	Bytes int64 `json:"bytes"`
	// Problem is set if a backup's index is damaged or not signed by this site.
	Problem string `json:"problem,omitempty"`
}

// LendRequest offers a directory of the caller.
type LendRequest struct {
	Token string `json:"token"` // random text that the caller repeats in BackupRequest.Lent
	Dir   string `json:"dir"`   // the directory's name, for the record
}

// BackupLoginRequest names a server. "" means the called host.
type BackupLoginRequest struct {
	Host string `json:"host,omitempty"`
}

// BackupLogin is a server's public key for SFTP.
type BackupLogin struct {
	Host string `json:"host"`
	Key  string `json:"key"` // in the format of the file authorized_keys
}

// ReadGuestRequest asks the host that has a guest's current data for that data.
type ReadGuestRequest struct {
	Guest string `json:"guest"`
	// Definition is the definition in YAML that the caller expects the guest's instance to have.
	Definition string `json:"definition"`
	// Freeze asks the guest agent to freeze the file systems.
	Freeze bool `json:"freeze,omitempty"`
}

// RestoreFileRequest describes a file that the caller is about to send.
type RestoreFileRequest struct {
	Guest string `json:"guest"`
	Path  string `json:"path"`
	// Format is raw or qcow2 for a disk that the guest writes to, and "" for any other file.
	Format string `json:"format,omitempty"`
	Bytes  int64  `json:"bytes"`
	Digest string `json:"digest"` // see backup.File.Digest
	// Keep leaves an existing file as it is, because other guests use it.
	Keep bool `json:"keep,omitempty"`
	// Drill only writes and checks a scratch file.
	Drill bool `json:"drill,omitempty"`
}

// AlarmRestoreUnfinished is raised by the host of the restore, or by the others if that host does not answer.
var AlarmRestoreUnfinished = defineAlarm(AlarmType{
	ID:          "restore.unfinished",
	Priority:    PriorityHigh,
	On:          5 * time.Second,
	Title:       "A restore has stopped the guest, and has not finished.",
	Consequence: "The guest stays off. Only a part of its data may be restored.",
	Remedy:      "Repeat `bumpless restore`. To leave the guest off, run `bumpless guest stop GUEST`.",
})
