//go:build linux

package diskimage

import (
	"bumpless/appliance/api"
)

// Register adds the handlers of disk images to mux.
func (s *Service) Register(mux *api.Mux) {
	api.Handle(mux, api.ListImages, api.IgnoreCaller(s.Images))
	api.Handle(mux, api.UploadImage, s.TakeImage)
	api.Handle(mux, api.CopyImage, s.copyToServers)
	api.Handle(mux, api.RemoveImage, api.IgnoreCaller(s.remove))
	api.Handle(mux, api.CreateDisks, s.createDisks)
}
