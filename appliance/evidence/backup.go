package evidence

// The kinds of record that describe an operation on a backup.
const (
	Backup       Kind = "backup"
	Verification Kind = "backup-verification"
	RestoreDrill Kind = "restore-drill"
	Restore      Kind = "restore"      // one guest was restored
	SiteRestore  Kind = "site-restore" // the whole site was restored
)

// BackupFacts holds what the writer of a record has counted in an operation on a backup.
type BackupFacts struct {
	// Target is backup.target, or names the directory of a user.
	Target string `json:"target"`
	// ID names the backup, and Index is the SHA-256 hash of its signed index. Both are "" if no backup was written or
	// found.
	ID    string `json:"id,omitempty"`
	Index string `json:"index_sha256,omitempty"`
	// Guests lists the guests whose data was backed up, restored, or restored to scratch files.
	Guests []string `json:"guests,omitempty"`
	// ReadBytes is the data that was read, without chunks of zeros: from the guests for a backup, and otherwise from
	// the backup. StoredBytes is the size of the blobs that a backup has added.
	ReadBytes   int64 `json:"read_bytes"`
	StoredBytes int64 `json:"stored_bytes,omitempty"`
	// CheckedBlobs counts the blobs whose hash a verification has checked. DamagedBlobs of them were missing or wrong.
	CheckedBlobs int `json:"checked_blobs,omitempty"`
	DamagedBlobs int `json:"damaged_blobs,omitempty"`
}
