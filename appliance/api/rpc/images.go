package rpc

import (
	"context"
	"net/http"

	"bumpless/appliance/api"
)

// Images adds the verbs of an ImageBackend. To be called before Serve.
func (s *Server) Images(b api.ImageBackend) {
	mux := s.http.Handler.(*http.ServeMux)
	serve(s, mux, "images", func(ctx context.Context, _ api.Caller, r api.ImagesRequest) ([]api.Image, error) {
		return b.Images(ctx, r)
	})
	follow(s, mux, "image", b.ChangeImage, func(text string) api.ImageLine { return api.ImageLine{Phase: "error", Reason: text, Final: true} })
	stream(s, mux, "image/take", b.TakeImage)
}

// Images of the site.
func (c *Client) Images(ctx context.Context, r api.ImagesRequest) ([]api.Image, error) {
	return call[[]api.Image](ctx, c, "images", r)
}

// ChangeImage follows what is done with an image.
func (c *Client) ChangeImage(ctx context.Context, _ api.Caller, r api.ImageRequest, tell func(api.ImageLine)) error {
	return eachLine(ctx, c, "image", r, tell, func(l api.ImageLine) (bool, string) { return l.Final, failure(l.Phase, l.Reason) })
}

// SendImage opens the stream for a file, over one of the host's first lans addresses.
func (c *Client) SendImage(ctx context.Context, i api.Image, lans int) (ByteStream, error) {
	return c.openStream(ctx, "image/take", i, lans)
}
