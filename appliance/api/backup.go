package api

import (
	"bumpless/appliance/audit"
)

// Endpoints for backups. Only a server handles them. An operation ends when its caller disconnects.
var (
	CreateBackup = watch[BackupRequest, BackupLine](Route{
		Name: "backup/create", Effect: EffectOperate,
		Summary: "back up the configuration, the records and the guests' data",
	})
	ListBackups = watch[BackupRequest, BackupLine](Route{
		Name: "backup/list", Effect: EffectRead, Hosts: hosts,
		Summary: "list the backups",
	})
	VerifyBackup = watch[BackupRequest, BackupLine](Route{
		Name: "backup/verify", Effect: EffectOperate,
		Summary: "read a backup, and check its signature and its hashes",
	})
	DrillRestore = watch[BackupRequest, BackupLine](Route{
		Name: "backup/drill", Effect: EffectHostFiles,
		Summary: "restore a backup into scratch files, and check them",
	})
	RestoreBackup = watch[BackupRequest, BackupLine](Route{
		Name: "backup/restore", Effect: EffectGuestSystem, Gated: true,
		Summary: "restore a guest or the whole site from a backup",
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
	// ID is the ID or the number of a backup. If it is "", the newest suitable backup is used.
	ID string `json:"id,omitempty"`
	// Guest is the guest to restore. All restores the whole site instead.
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

// BackupLine reports a step of an operation on backups, or the progress within a step.
type BackupLine struct {
	Text string `json:"text,omitempty"`
	// Bytes and Total are set in a report of progress.
	Bytes int64 `json:"bytes,omitempty"`
	Total int64 `json:"total,omitempty"`
	// Backup is set in each line of a list.
	Backup *Backup `json:"backup,omitempty"`
	// Final marks the last line of an operation that has left a record. Record is the record's ID.
	Final   bool               `json:"final,omitempty"`
	Record  string             `json:"record,omitempty"`
	Verdict audit.Verdict      `json:"verdict,omitempty"`
	Facts   *audit.BackupFacts `json:"facts,omitempty"`
}

// Backup describes a stored backup.
type Backup struct {
	ID     string   `json:"id"`
	AtMs   int64    `json:"at_ms"` // since 1970
	Guests []string `json:"guests"`
	Lacks  []string `json:"lacks,omitempty"` // the guests that could not be read
	// Bytes is the stored size, including the data that the backup shares with others.
	Bytes int64 `json:"bytes"`
	// Problem is set if the backup's index is damaged or not signed by this site.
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
