package web

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/appliance/config"
	"bumpless/appliance/host/sparse"
	"bumpless/image/bundle"
)

// dial opens a WebSocket from a page with the given origin. It returns the HTTP status if that fails.
func (b *browser) dial(path, origin string) (*websocket.Conn, int) {
	t := b.h.t
	t.Helper()
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	t.Cleanup(transport.CloseIdleConnections)
	socket, resp, err := websocket.Dial(t.Context(), b.h.url+path, &websocket.DialOptions{
		HTTPClient: &http.Client{Jar: b.client.Jar, Transport: transport}, HTTPHeader: http.Header{"Origin": {origin}},
	})
	if resp == nil {
		t.Fatal(err)
	}
	if err == nil {
		t.Cleanup(func() { socket.CloseNow() })
	}
	return socket, resp.StatusCode
}

func (b *browser) open(path string) *websocket.Conn {
	b.h.t.Helper()
	socket, status := b.dial(path, b.h.url)
	if socket == nil {
		b.h.t.Fatalf("the WebSocket %s has the status %d", path, status)
	}
	return socket
}

func sendOn(t *testing.T, socket *websocket.Conn, message []byte) {
	t.Helper()
	if err := socket.Write(t.Context(), websocket.MessageBinary, message); err != nil {
		t.Fatal(err)
	}
}

// receiveOn returns the next message, or the text of the error.
func receiveOn(t *testing.T, socket *websocket.Conn) string {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, message, err := socket.Read(ctx)
	if ctx.Err() != nil {
		t.Fatal("no message arrives")
	} else if err != nil {
		return "closed: " + err.Error()
	}
	return string(message)
}

func TestSocketsNeedTheOriginTheLoginAndTheRole(t *testing.T) {
	h, _ := withDaemon(t)
	engineer, viewer := h.logIn(api.Engineer), h.logIn(api.Viewer)
	checked := 0
	for pattern := range routes {
		if !strings.HasSuffix(pattern, "/socket") {
			continue
		}
		checked++
		path := strings.NewReplacer("GET ", "", "{name}", "main1").Replace(pattern)
		for _, origin := range []string{"", "null", "https://example.org", "http" + h.url[len("https"):], h.url + "1"} {
			if _, status := engineer.dial(path, origin); status != http.StatusForbidden {
				t.Errorf("%s from the origin %q has the status %d; want 403", path, origin, status)
			}
		}
		if _, status := viewer.dial(path, h.url); status != http.StatusForbidden {
			t.Errorf("%s for a VIEWER has the status %d; want 403", path, status)
		}
		if socket, _ := h.newBrowser().dial(path, h.url); socket != nil {
			t.Errorf("%s opens without a login", path)
		}
		engineer.open(path)
	}
	if checked != 4 {
		t.Errorf("checked %d sockets; want 4", checked)
	}
}

func TestScreenIsCarriedUntilTheLogout(t *testing.T) {
	h := newHarness(t)
	api.Handle(h.mux, api.OpenScreen,
		func(_ context.Context, by api.Caller, r api.GuestNameRequest) (func(io.ReadWriteCloser), error) {
			if r.Guest == "hmi" {
				return nil, &api.Refusal{Code: "not-allowed", Text: "guest hmi has no screen " + strings.Repeat("ä", 99)}
			}
			return func(c io.ReadWriteCloser) {
				defer c.Close()
				fmt.Fprint(c, "RFB for ", by.Name)
				io.Copy(c, c)
			}, nil
		})
	b := h.logIn(api.Operator)
	b.get("/guests/hmi/screen").want(http.StatusConflict, "has no screen")
	if got := receiveOn(t, b.open("/guests/hmi/screen/socket")); !strings.Contains(got, "has no screen") {
		t.Errorf("a refused screen sends %q; want the reason", got)
	}
	socket := b.open("/guests/main1/screen/socket")
	greeting := receiveOn(t, socket)
	sendOn(t, socket, []byte("key"))
	if echo := receiveOn(t, socket); greeting != "RFB for operator" || echo != "key" {
		t.Errorf("the screen sends %q and %q", greeting, echo)
	}
	b.post("/logout")
	if got := receiveOn(t, socket); !strings.HasPrefix(got, "closed") {
		t.Errorf("after the logout the screen sends %q", got)
	}
}

func TestSerialConsole(t *testing.T) {
	h, daemon := withDaemon(t)
	b := h.logIn(api.Operator)
	for path, relaxed := range map[string]bool{"/guests/main1/console": true, "/guests/main1": false, "/docs/": false} {
		policy := b.get(path).want(http.StatusOK).Header.Get("Content-Security-Policy")
		if strings.Contains(policy, "unsafe") != relaxed {
			t.Errorf("%s has the policy %s", path, policy)
		}
	}
	socket := b.open("/guests/main1/console/socket")
	if host, text := receiveOn(t, socket), receiveOn(t, socket); host != "host-a" || text != "login: \x1b[2J" {
		t.Errorf("the console sends %q and %q", host, text)
	}
	sendOn(t, socket, []byte("root"))
	sendOn(t, socket, make([]byte, 33<<10)) // too large, so the host closes the socket after the first message
	got := receiveOn(t, socket)
	if want := `type OPERATOR{"guest":"main1","text":"cm9vdA=="}`; daemon.Last() != want || !strings.HasPrefix(got, "closed") {
		t.Errorf("the last request is %s, and the socket has %q; want %s", daemon.Last(), got, want)
	}
}

type chosenFile struct {
	field, name string
	content     []byte
}

// upload does what static/upload.js does. It returns the printed lines and the result.
func (b *browser) upload(path, fields string, files ...chosenFile) (lines string, end uploadEnd) {
	t := b.h.t
	t.Helper()
	var list []any
	for _, f := range files {
		list = append(list, map[string]any{"field": f.field, "name": f.name, "size": len(f.content)})
	}
	form, err := json.Marshal(map[string]any{"fields": fields, "files": list})
	if err != nil {
		t.Fatal(err)
	}
	socket := b.open(path)
	defer socket.CloseNow()
	sendOn(t, socket, form)
	for {
		var m uploadMessage
		if text := receiveOn(t, socket); json.Unmarshal([]byte(text), &m) != nil {
			t.Fatalf("the upload has %q after %s", text, lines)
		}
		switch lines += m.Line + "\n"; {
		case m.Read != nil:
			sendOn(t, socket, files[m.Read.File].content[m.Read.Offset:][:m.Read.Length])
		case m.End != nil:
			return lines, *m.End
		}
	}
}

const uploadedDomain = `<domain type="kvm"><name>New</name><memory unit="MiB">64</memory><vcpu>1</vcpu>
<os><type machine="q35">hvm</type></os><devices>
<disk type="file"><driver type="raw"/><source file="/etc/passwd"/><target dev="vda" bus="virtio"/></disk>
<interface type="bridge"><mac address="52:54:00:00:09:01"/><source bridge="vendor"/><model type="virtio"/></interface>
</devices></domain>`

func TestAddGuestUploadsItsDisk(t *testing.T) {
	h, daemon := withDaemon(t)
	disk := bytes.Repeat([]byte("0123456789"), 750_000) // several parts, and a short last part
	var stored atomic.Value
	api.Handle(h.mux, api.UploadImage,
		func(_ context.Context, by api.Caller, i api.Image) (func(io.ReadWriteCloser), error) {
			return func(c io.ReadWriteCloser) {
				defer c.Close()
				const resumeAt = sparse.ChunkBytes
				stream, rest := sparse.Stream{ReadWriteCloser: c}, []byte{}
				stream.SendNumber(resumeAt)
				err := stream.ReceiveChunks(i.Bytes, func(_ int64, chunk []byte) error {
					rest = append(rest, chunk...)
					return nil
				})
				stored.Store(fmt.Sprint(by.Name, " ", i.SHA256, " ", bytes.Equal(rest, disk[resumeAt:])))
				stream.SendResult("", err)
			}, nil
		})
	api.Handle(h.mux, api.CreateDisks, func(context.Context, api.Caller, api.ImageRequest, func(api.Progress)) error {
		return nil
	})
	respondWith(h, api.RemoveImage, api.Accepted{})
	b := h.logIn(api.Engineer)
	b.get("/add-guest").want(http.StatusOK, `data-socket="/add-guest/socket"`)
	xml, image := chosenFile{"definitions", "new.xml", []byte(uploadedDomain)}, chosenFile{"files", "passwd", disk}
	const fields = "network=vendor%3Dstation&budget-ms=250"
	for _, c := range []struct {
		fields string
		files  []chosenFile
		want   string
	}{
		{fields, []chosenFile{xml}, "the image was not uploaded"}, // although the host has a file at that path
		{fields, []chosenFile{image}, "no file defines a guest"},
		{fields, []chosenFile{xml, xml}, "two files are named"},
		{fields, []chosenFile{{"files", "../passwd", disk}}, "invalid name"},
		{fields, []chosenFile{{"definitions", "large.xml", disk}}, "has more than"},
		{fields, []chosenFile{xml, image, {"scd", "station.scd", []byte("<SCL/>")}}, "has no IED"},
		{"network=vendor", []chosenFile{xml, image}, "NAME=VALUE"},
	} {
		if _, end := b.upload("/add-guest/socket", c.fields, c.files...); !end.Failed ||
			!strings.Contains(end.Text, c.want) {
			t.Errorf("the upload ends with %+v; want the error %q", end, c.want)
		}
	}

	lines, end := b.upload("/add-guest/socket", fields+"&dry-run=on", xml, image)
	if end.Failed || !strings.Contains(lines, `"new" replaces "New"`) || stored.Load() != nil ||
		!strings.HasSuffix(daemon.Last(), `"dry_run":true}`) {
		t.Errorf("the dry run prints %s, ends with %+v, uploads %v, and sends %s",
			lines, end, stored.Load(), daemon.Last())
	}
	_, end = b.upload("/add-guest/socket", fields, xml, image)
	if want := fmt.Sprintf("engineer %x true", sha256.Sum256(disk)); end.Failed || stored.Load() != want {
		t.Errorf("the upload ends with %+v, and has stored %v; want %s", end, stored.Load(), want)
	}
	if got := daemon.Last(); !strings.HasPrefix(got, "guest/add ENGINEER") ||
		!strings.Contains(got, "budget_ms: 250") ||
		strings.Contains(got, "dry_run") || strings.Contains(got, "passwd") {
		t.Errorf("the last request is %s", got)
	}
}

func TestUploadsAreLimited(t *testing.T) {
	h, _ := withDaemon(t)
	b := h.logIn(api.Engineer)
	const form = `{"files": [{"field": "definitions", "name": "a", "size": 9}]}`
	var socket *websocket.Conn
	for range maxTransfers {
		socket = b.open("/add-guest/socket")
		sendOn(t, socket, []byte(form))
		receiveOn(t, socket)
	}
	if got := receiveOn(t, b.open("/add-guest/socket")); !strings.Contains(got, "too many transfers") {
		t.Errorf("a further upload gets %q", got)
	}
	sendOn(t, socket, []byte("short"))
	if got := receiveOn(t, socket); !strings.Contains(got, "the browser cannot read a") {
		t.Errorf("a short part gets %q", got)
	}
}

func FuzzUploadForm(f *testing.F) {
	f.Add([]byte(`{"fields": "ied=a%3Db,c%3Dd&budget-ms=1", "files": [{"field": "scd", "name": "a.scd", "size": 1}]}`))
	f.Fuzz(func(t *testing.T, message []byte) {
		var u upload
		if u.parse(message) != nil {
			return
		}
		for _, f := range u.Files {
			if strings.Contains(f.Name, "/") || f.Name == ".." || f.Size() < 0 {
				t.Errorf("parse() accepts the file %q with %d bytes", f.Name, f.Size())
			}
		}
		u.Files = nil // there is no browser to read from
		importOf(&u)
		parseAuditQuery(u.Fields)
	})
}

// The page installs only on its own host, and sends the user to the host whose turn it is.
func TestUpdateChangesOnlyTheOwnHost(t *testing.T) {
	var file bytes.Buffer
	if err := bundle.Write(&file, bundle.Manifest{Version: "2", Hardware: bundle.Hardware}, []byte("kernel"),
		make([]byte, 3<<19), ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))); err != nil {
		t.Fatal(err)
	}
	h, v := newHarness(t), sampleView()
	respondWith(h, api.GetConfig, api.Config{Text: string(config.Example)})
	h.server.settings.OtherPages = []OtherPage{{"witness", "https://192.0.2.9"}}
	respondWith(h, api.GetStatus, v.Status)
	respondWith(h, api.GetVersions, api.Versions{Running: "1", Good: "1"})
	api.Handle(h.mux, api.Drain, (&apitest.Daemon{}).Drain)
	var received []byte
	api.Handle(h.mux, api.UploadBundle, func(_ context.Context, _ api.Caller, p api.BundlePart) (api.Nothing, error) {
		received = append(received[:p.Offset], p.Data...)
		return api.Nothing{}, nil
	})
	api.Handle(h.mux, api.InstallBundle,
		func(_ context.Context, by api.Caller, _ api.InstallRequest) (api.Nothing, error) {
			return api.Nothing{}, fmt.Errorf("%s installs the bundle: %v", by.Name, bytes.Equal(received, file.Bytes()))
		})
	b, chosen := h.logIn(api.Engineer), chosenFile{"bundle", "2.bundle", file.Bytes()}

	for _, fields := range []string{"dry-run=on", ""} {
		_, end := b.upload("/updates/socket", fields, chosen)
		if want := "https://192.0.2.9/updates"; end.Link != want {
			t.Errorf("the update on host-a (%s) ends with %+v; want a link to %s", fields, end, want)
		}
	}
	v.Host = "witness"
	h.setView(v)
	if _, end := b.upload("/updates/socket", "dry-run=on", chosen); !strings.Contains(end.Text, "witness: install") {
		t.Errorf("the dry run on the witness ends with %+v", end)
	}
	if _, end := b.upload("/updates/socket", "", chosen); !strings.Contains(end.Text, "engineer installs the bundle: true") {
		t.Errorf("the update on the witness ends with %+v", end)
	}
	if _, end := h.logIn(api.Installer).upload("/updates/socket", "", chosen); !strings.Contains(end.Text, "needs the role") {
		t.Errorf("the update of an INSTALLER, who cannot drain, ends with %+v", end)
	}
}
