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
	CopyImage = watch[ImageRequest, ImageLine](Route{
		Name: "image/copy", Effect: EffectConfigure, Roles: engineersOrHosts,
		Summary: "copy a disk image to the servers that lack it",
	})
	VerifyImage = watch[ImageRequest, ImageLine](Route{
		Name: "image/verify", Effect: EffectOperate, Roles: engineersOrHosts,
		Summary: "check the hash of a disk image on every server",
	})
	RemoveImage = watch[ImageRequest, ImageLine](Route{
		Name: "image/remove", Effect: EffectConfigure, Roles: engineersOrHosts,
		Summary: "delete a disk image on every server",
	})
	CreateDisks = watch[ImageRequest, ImageLine](Route{
		Name: "image/create-disks", Effect: EffectConfigure, Roles: engineersOrHosts,
		Summary: "create a new guest's disks from images",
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

// ImageRequest names an image, or for CreateDisks holds the definition of a guest.
type ImageRequest struct {
	Image string `json:"image,omitempty"` // its name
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
