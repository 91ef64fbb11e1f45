package move

import (
	"bytes"
	"encoding/json"
	"testing"

	"bumpless/appliance/testbed/released"
	"bumpless/migrate/link"
)

func TestReleasedFormatOfTheHandshake(t *testing.T) {
	released.Check(t, "migration", func(t *testing.T, dir string) {
		var h hello
		released.Fill(&h)
		h.Version, h.Connection = link.Version, 0
		body, err := json.Marshal(h)
		released.Must(t, err)
		var frame bytes.Buffer
		released.Must(t, link.Write(&frame, link.Frame{Type: link.Hello, Body: body}))
		released.WriteFile(t, dir, "hello.frame", frame.Bytes())
	}, func(t *testing.T, dir string) {
		frame := released.ReadFile(t, dir, "hello.frame")
		h, err := readHello(link.NewReader(bytes.NewReader(frame)), "x", "x")
		released.Must(t, err)
		released.Kept(t, "hello", frame[bytes.Index(frame, []byte(`{"`)):], h)
	})
}
