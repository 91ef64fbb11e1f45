package trunk

import (
	"crypto/rand"
	"encoding/json"
	"fmt"

	"bumpless/migrate/link"
)

// hello is the first message that each end sends on a connection.
type hello struct {
	Version int `json:"version"`
	// Trunk is a random name that the dialing relay sends on all its connections, so that the acceptor can group them.
	// Index is the number of this connection.
	Trunk string `json:"trunk,omitempty"`
	Index int    `json:"index,omitempty"`
	// Instance identifies the accepting process. A changed ID means that it has restarted and lost all streams.
	Instance string `json:"instance,omitempty"`
	// Refused is the reason if the acceptor rejects the connection.
	Refused string `json:"refused,omitempty"`
}

// exchange sends h and returns the peer's hello.
func exchange(c link.Conn, h hello) (hello, error) {
	if err := writeHello(c, h); err != nil {
		return hello{}, err
	}
	return readHello(c)
}

func writeHello(c link.Conn, h hello) error {
	b, err := json.Marshal(h)
	if err != nil {
		return err
	}
	return c.WriteAtOnce(appendFrame(nil, frame{kind: helloFrame, body: b}))
}

func readHello(c link.Conn) (h hello, err error) {
	f, err := (&frameReader{in: c}).read()
	if err != nil {
		return h, err
	}
	if f.kind != helloFrame {
		return h, fmt.Errorf("received a frame of kind %d, want HELLO", f.kind)
	}
	if err := json.Unmarshal(f.body, &h); err != nil {
		return h, err
	}
	if h.Version != wireVersion {
		return h, fmt.Errorf("the peer uses protocol version %d, and this relay uses version %d; "+
			"install the same release at both ends", h.Version, wireVersion)
	}
	return h, nil
}

// randomName returns an unguessable name for a relay's set of connections (trunk). It must be unguessable because any
// authenticated client that knows the name can add a connection to that set.
func randomName() string { return rand.Text() }
