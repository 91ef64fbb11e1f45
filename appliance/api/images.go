package api

// Requests about disk images.
var (
	ListImages = endpoint[ImagesRequest, []Image](Route{
		Name: "image/list", Effect: EffectRead, Roles: everyone,
		Summary: "list the disk images and the servers that have them",
	})
	UploadImage = stream[Image](Route{
		Name: "image/upload", Effect: EffectConfigure, Roles: engineersOrHosts,
		Summary: "upload a disk image to this host",
	})
	ChangeImage = watch[ImageRequest, ImageLine](Route{
		Name: "image/change", Effect: EffectConfigure, Roles: engineersOrHosts,
		Summary: "copy, verify, remove or use a disk image",
	})
)

// Image of a disk, of which guests' disks are made. Every server keeps it under its hash.
type Image struct {
	Name   string `json:"name"`
	SHA256 string `json:"sha256"` // of the file, in hex
	Bytes  int64  `json:"bytes"`  // of the file
	Format string `json:"format"` // raw or qcow2
	// Hosts that have it whole; of a list only.
	Hosts []string `json:"hosts,omitempty"`
}

// ImagesRequest lists images.
type ImagesRequest struct {
	// Local: those of the asked host alone.
	Local bool `json:"local,omitempty"`
}

// Changes of an ImageRequest.
const (
	CopyImage   = "copy"   // to the servers that lack it
	VerifyImage = "verify" // its hash, on every server
	DropImage   = "remove" // from every server
	UseImage    = "use"    // make the disks of a new guest
)

// ImageRequest does something with an image; lines tell how it goes.
type ImageRequest struct {
	Change string `json:"change"`
	Image  string `json:"image,omitempty"` // its name
	// Definition of the guest whose disks are to be made.
	Definition string `json:"definition,omitempty"`
	Local      bool   `json:"local,omitempty"` // on the asked host alone
	DryRun     bool   `json:"dry_run,omitempty"`
}

// ImageLine is a line about an image; the last one is Final.
type ImageLine struct {
	Host string `json:"host,omitempty"`
	// Phase is copy, verify, remove, make or done.
	Phase string `json:"phase"`
	Bytes int64  `json:"bytes,omitempty"` // done so far
	Total int64  `json:"total,omitempty"`
	Final bool   `json:"final,omitempty"`
}
