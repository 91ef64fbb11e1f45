package diskimage

import (
	"bumpless/appliance/api"
)

// Register adds the handlers of disk images to mux.
func (s *Service) Register(mux *api.Mux) {
	api.Handle(mux, api.ListImages, api.IgnoreCaller(s.Images))
	api.Handle(mux, api.UploadImage, s.TakeImage)
	api.Handle(mux, api.ChangeImage, s.ChangeImage)
}
