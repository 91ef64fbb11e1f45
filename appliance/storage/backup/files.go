package backup

// The names of the files of a site.
const (
	SiteFile = "site.yaml" // the configuration
	// InstallFile is the configuration without guests and schedules, with which blank machines are set up.
	InstallFile     = "install.yaml"
	CAFile          = "ca.crt"
	RevocationsFile = "revocations.json"
	LogFile         = "log.json"      // which Raft log the backup was taken from
	RecordsFile     = "records.jsonl" // one signed record on each line
)

// The names of a guest's files; see GuestFile. It also has diskN.raw for each disk that it writes to, diskN.file for
// each other disk, kernel and initrd.
const (
	DefinitionFile = "definition.yaml" // the definition that its instance had
	InfoFile       = "info.json"
	FirmwareFile   = "firmware" // UEFI variables and TPM state; it may be empty
)

// GuestFile returns the name of a guest's file in a backup.
func GuestFile(guest, name string) string { return "guests/" + guest + "/" + name }
