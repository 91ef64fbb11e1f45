package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
)

// This process cannot store large files. So the files of a form stay in the browser, and the process reads the parts
// that it needs over a WebSocket; static/upload.js is the other end. The browser first sends an uploadForm. The process
// then sends uploadMessages, and the browser answers each read with one binary message.

// Limits of an upload.
const (
	maxUploadFiles = 64
	uploadPart     = 1 << 20 // bytes in one read
	// uploadTimeout bounds the wait for one message of the browser. It allows a link of 300 kbit/s.
	uploadTimeout = 30 * time.Second
	// progressInterval is the minimum time between two reports of progress.
	progressInterval = 200 * time.Millisecond
)

// maxTransfers bounds the uploads in progress, and likewise the downloads. Each holds several MiB.
const maxTransfers = 4

var errTransfers = api.Refusef("busy", "too many transfers are in progress: try again later")

// slots counts the users of a scarce resource.
type slots struct{ used atomic.Int32 }

// take reports whether one of limit slots was free. If so, the caller must call release.
func (s *slots) take(limit int32) bool {
	if s.used.Add(1) > limit {
		s.release()
		return false
	}
	return true
}

func (s *slots) release() { s.used.Add(-1) }

type uploadForm struct {
	Fields string `json:"fields"` // URL-encoded
	Files  []struct {
		Field string `json:"field"`
		Name  string `json:"name"`
		Size  int64  `json:"size"`
	} `json:"files"`
}

// uploadMessage has exactly one field set.
type uploadMessage struct {
	Read     *uploadRead   `json:"read,omitempty"`
	Line     string        `json:"line,omitempty"`
	Progress *api.Progress `json:"progress,omitempty"`
	End      *uploadEnd    `json:"end,omitempty"`
}

type uploadRead struct {
	File   int   `json:"file"` // index into uploadForm.Files
	Offset int64 `json:"offset"`
	Length int64 `json:"length"`
}

// uploadEnd is the result of the form. Link, if set, is where the user continues.
type uploadEnd struct {
	Failed   bool   `json:"failed,omitempty"`
	Text     string `json:"text"`
	Link     string `json:"link,omitempty"`
	LinkText string `json:"link_text,omitempty"`
}

// uploadedFile is a file in the browser.
type uploadedFile struct {
	*io.SectionReader
	Field, Name string
}

// upload is a submitted form whose files are in the browser.
type upload struct {
	Fields url.Values
	Files  []uploadedFile

	ctx      context.Context
	socket   *websocket.Conn
	received <-chan []byte
	reported time.Time // when the last progress was sent

	mu     sync.Mutex
	cached uploadRead // the place of part
	part   []byte
}

// addUpload registers the handler of a form with files. The handler's context ends if the user leaves the page.
func addUpload(path string, effect api.Effect, handle func(context.Context, *request, *upload) (uploadEnd, error)) {
	addSocket(path, effect, func(ctx context.Context, r *request, socket *websocket.Conn) error {
		if !r.server.uploads.take(maxTransfers) {
			return errTransfers
		}
		defer r.server.uploads.release()
		socket.SetReadLimit(uploadPart)
		work, cancel := context.WithCancel(ctx)
		defer cancel()
		go stayActive(work, r)
		received := make(chan []byte)
		go func() {
			defer cancel()
			for {
				_, message, err := socket.Read(ctx)
				if err != nil {
					return
				}
				select {
				case received <- message:
				case <-work.Done():
					return
				}
			}
		}()
		u := &upload{ctx: work, socket: socket, received: received}
		form, err := u.receive()
		if err == nil {
			err = u.parse(form)
		}
		var end uploadEnd
		if err == nil {
			end, err = handle(work, r, u)
		}
		if err != nil {
			end = uploadEnd{Failed: true, Text: problemOf(err).Text}
		}
		return u.send(uploadMessage{End: &end})
	})
}

// stayActive keeps the idle timeout from ending the user's session until ctx ends.
func stayActive(ctx context.Context, r *request) {
	for clock.Pause(ctx, 10*time.Second) {
		// If the session has ended, the next request fails too.
		_, _ = api.CheckWebSession.Call(ctx, r.Conn, api.WebCheck{WebToken: api.WebToken{Token: r.token}, Active: true})
	}
}

func (u *upload) parse(message []byte) error {
	const maxForm = 64 << 10
	var form uploadForm
	if len(message) > maxForm {
		return fmt.Errorf("the form has more than %d bytes", maxForm)
	}
	err := json.Unmarshal(message, &form)
	if err == nil {
		u.Fields, err = url.ParseQuery(form.Fields)
	}
	if err != nil {
		return fmt.Errorf("the form is invalid: %w", err)
	}
	if len(form.Files) > maxUploadFiles {
		return fmt.Errorf("%d files were chosen, at most %d are allowed", len(form.Files), maxUploadFiles)
	}
	seen := map[string]bool{}
	for i, f := range form.Files {
		if f.Size < 0 || !filepath.IsLocal(f.Name) || f.Name != filepath.Base(f.Name) || f.Name == "." {
			return fmt.Errorf("the file %.80q has an invalid name or size", f.Name)
		}
		if seen[f.Name] {
			return fmt.Errorf("two files are named %.80q: choose each file once", f.Name)
		}
		seen[f.Name] = true
		content := io.NewSectionReader(browserFile{u, i, f.Size}, 0, f.Size)
		u.Files = append(u.Files, uploadedFile{content, f.Field, f.Name})
	}
	return nil
}

func (u *upload) send(m uploadMessage) error {
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return u.socket.Write(u.ctx, websocket.MessageText, b)
}

func (u *upload) receive() ([]byte, error) {
	select {
	case message := <-u.received:
		return message, nil
	case <-u.ctx.Done():
		return nil, u.ctx.Err()
	case <-time.After(uploadTimeout):
		return nil, errors.New("the browser does not send the file: check the connection, and try again")
	}
}

// print adds a line to the page.
func (u *upload) print(line string) {
	_ = u.send(uploadMessage{Line: line}) // a lost socket ends the context
}

// progress shows a step as a line, or a transfer as a bar.
func (u *upload) progress(p api.Progress) {
	if p.Text = p.Describe(); p.Total == 0 && p.Text != "" {
		u.print(p.Text)
	} else if p.Total > 0 && (p.Bytes >= p.Total || time.Since(u.reported) >= progressInterval) {
		u.reported = time.Now()
		_ = u.send(uploadMessage{Progress: &p}) // as in print
	}
}

// browserFile reads one file of an upload. All files of the upload share one cached part.
type browserFile struct {
	*upload
	index int
	size  int64
}

func (f browserFile) ReadAt(b []byte, offset int64) (n int, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for n < len(b) {
		at := offset + int64(n)
		if at < 0 || at >= f.size {
			return n, io.EOF
		}
		start := at - at%uploadPart
		if want := (uploadRead{f.index, start, min(uploadPart, f.size-start)}); want != f.cached {
			if err := f.load(want); err != nil {
				return n, err
			}
		}
		n += copy(b[n:], f.part[at-start:])
	}
	return n, nil
}

func (u *upload) load(want uploadRead) error {
	if err := u.send(uploadMessage{Read: &want}); err != nil {
		return err
	}
	part, err := u.receive()
	if err != nil {
		return err
	}
	if int64(len(part)) != want.Length {
		return fmt.Errorf("the browser cannot read %s: choose the file again", u.Files[want.File].Name)
	}
	u.cached, u.part = want, part
	return nil
}
