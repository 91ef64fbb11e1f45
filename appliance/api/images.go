package api

// Endpoints for disk images.
var (
	ListImages = endpoint[ImagesRequest, []Image](Route{
		Name: "image/list", Effect: EffectRead, Hosts: hosts,
		Summary: "list the disk images and the servers that have them",
	})
	UploadImage = stream[Image](Route{
		Name: "image/upload", Effect: EffectHostFiles, Hosts: servers,
		Summary: "upload a disk image to this host",
	})
	CopyImage = work[ImageRequest]("copy-image", Route{
		Name: "image/copy", Effect: EffectHostFiles, Hosts: servers,
		Summary: "copy a disk image to the servers that lack it",
	})
	RemoveImage = endpoint[ImageRequest, Accepted](Route{
		Name: "image/remove", Effect: EffectHostFiles, Hosts: servers,
		Summary: "delete a disk image on every server",
	})
	CreateDisks = work[ImageRequest]("create-disks", Route{
		Name: "image/create-disks", Effect: EffectHostFiles, Hosts: servers,
		Summary: "create a new guest's disks from images",
	})
)

// Image is a disk image from which guests' disks are created. Every server stores it under its hash.
type Image struct {
	Name   string `json:"name"`
	SHA256 string `json:"sha256"` // hash of the file, in hexadecimal
	Bytes  int64  `json:"bytes"`  // size of the file
	Format string `json:"format"` // raw or qcow2
	// Hosts lists the hosts that have the complete file. Only ListImages sets it.
	Hosts []string `json:"hosts,omitempty"`
}

// ImagesRequest lists images.
type ImagesRequest struct {
	// Local lists only the images on the called host.
	Local bool `json:"local,omitempty"`
}

// ImageRequest names an image, or for CreateDisks holds the definition of a guest.
type ImageRequest struct {
	Image string `json:"image,omitempty"` // name of the image
	// Definition is the YAML definition of the guest whose disks CreateDisks creates.
	Definition string `json:"definition,omitempty"`
	// Replace lets CreateDisks set aside an existing disk in the site's disk directory.
	Replace bool `json:"replace,omitempty"`
	Local   bool `json:"local,omitempty"` // act only on the called host
	DryRun  bool `json:"dry_run,omitempty"`
}
