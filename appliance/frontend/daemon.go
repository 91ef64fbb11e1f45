package frontend

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"bumpless/migrate/listener"
)

// The daemon and a front end share one unix socket. The daemon sends a Setup, and the front end sends Messages, each as
// one line of JSON.

// Setup is the daemon's first message.
type Setup struct {
	Settings json.RawMessage `json:"settings"`
	// Sockets has the protocol, tcp or udp, of each socket at the start of the process's files.
	Sockets []string `json:"sockets"`
}

// Message is a message to the daemon. One field is set.
type Message struct {
	// Connect asks for a connection to the API. The daemon answers with one byte. It attaches the connection to that
	// byte (SCM_RIGHTS, see unix(7)), unless the front end has too many.
	Connect bool      `json:"connect,omitempty"`
	Log     string    `json:"log,omitempty"`
	Problem *string   `json:"problem,omitempty"`
	Test    *Test     `json:"test,omitempty"`
	Alive   bool      `json:"alive,omitempty"`
	Refused *Refusals `json:"refused,omitempty"`
}

// Refusals reports refused clients. From and Reason describe the last of them.
type Refusals struct {
	Count  int    `json:"count"`
	From   string `json:"from"`
	Reason string `json:"reason"`
}

const (
	// MaxMessage is the maximum size of an encoded Message, in bytes.
	MaxMessage = 8 << 10
	// maxText is the number of bytes of a text that fit into a Message even if JSON escapes every byte.
	maxText = 1000
)

// daemon is the front end's side of the socket.
type daemon struct {
	conn     *net.UnixConn
	dialling sync.Mutex // pairs each Connect with its answer
}

func connect(conn net.Conn) (*daemon, Setup, error) {
	var setup Setup
	d := json.NewDecoder(conn)
	if err := d.Decode(&setup); err != nil {
		return nil, setup, err
	}
	return &daemon{conn: conn.(*net.UnixConn)}, setup, nil
}

func (d *daemon) send(m Message) error { return json.NewEncoder(d.conn).Encode(m) }

// Write sends one line of the log.
func (d *daemon) Write(line []byte) (int, error) {
	return len(line), d.send(Message{Log: clip(strings.TrimSpace(string(line)))})
}

func (d *daemon) report(problem string) {
	problem = clip(problem)
	_ = d.send(Message{Problem: &problem}) // fails only if the daemon is gone, and then this process is killed
}

func (d *daemon) tested(t Test) {
	t.Detail = clip(t.Detail)
	_ = d.send(Message{Test: &t}) // as in report
}

func (d *daemon) refused(r listener.Refusals) {
	_ = d.send(Message{Refused: &Refusals{r.Count, r.From.String(), clip(r.Reason.Error())}}) // as in report
}

func (d *daemon) alive() {
	_ = d.send(Message{Alive: true}) // as in report
}

func clip(text string) string { return text[:min(len(text), maxText)] }

// dial returns a new connection to the daemon's API.
func (d *daemon) dial(context.Context) (net.Conn, error) {
	d.dialling.Lock()
	defer d.dialling.Unlock()
	if err := d.send(Message{Connect: true}); err != nil {
		return nil, err
	}
	control := make([]byte, unix.CmsgSpace(4))
	_, size, _, _, err := d.conn.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return nil, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:size])
	if err != nil || len(messages) == 0 {
		return nil, errors.New("too many requests are in progress: try again later")
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil || len(fds) != 1 {
		return nil, fmt.Errorf("the daemon has sent %d connections: %v", len(fds), err)
	}
	f := os.NewFile(uintptr(fds[0]), "api")
	defer f.Close()
	return net.FileConn(f)
}
