package webhook

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/evidence/outbox"
	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/frontend"
	"bumpless/appliance/frontend/feed"
)

type transport func(*http.Request) (*http.Response, error)

func (f transport) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestRequestsAreRetriedInOrderAndARejectedRequestBlocksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, began := t.TempDir(), time.Now()
		box := outbox.Open(dir, trail.Open(dir, "a", trail.Capacity), "", slog.New(slog.DiscardHandler))
		var got strings.Builder
		statuses := []int{503, 401, 500, 500, 500, 500, 500, 500, 200, 422, 204, 200}
		p := poster{Env: frontend.Env[Settings]{
			Settings: Settings{Site: "north", Host: "a", URL: "https://receiver"},
			Report:   func(text string) { fmt.Fprintln(&got, text != "") },
			Tested:   func(t frontend.Test) { fmt.Fprintln(&got, t.State) },
		}}
		p.client = &http.Client{Transport: transport(func(r *http.Request) (*http.Response, error) {
			var b Body
			err := json.NewDecoder(r.Body).Decode(&b)
			fmt.Fprint(&got, time.Since(began).Truncate(time.Second), " ", b.Event, " ", b.Key, " ", b.Number, " ")
			status := statuses[0]
			statuses = statuses[1:]
			return &http.Response{StatusCode: status, Body: http.NoBody}, err
		})}
		runFor := func(d time.Duration, meanwhile func()) {
			ours, theirs := net.Pipe()
			defer ours.Close()
			go box.Serve(theirs, outbox.Subscription{})
			synctest.Wait()
			meanwhile()
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			if err := p.run(ctx, feed.NewClient(ours)); err != nil {
				t.Fatal(err)
			}
		}
		runFor(time.Hour, func() {
			a := api.NewAlarm(api.AlarmNoLease, api.Subject{Host: "b"}, "")
			box.Update([]api.Alarm{a})
			a.Acknowledged = &api.Handling{By: "eva"}
			box.Update([]api.Alarm{a})
			box.Update(nil)
			box.Update([]api.Alarm{api.NewAlarm(api.AlarmTest, api.Subject{Host: "b"}, "")})
		})
		runFor(time.Hour, func() {}) // a new process repeats nothing
		time.Sleep(time.Second)
		var want string
		for _, at := range strings.Fields("0s 1s 3s 7s 15s 31s 1m3s 2m3s") {
			want += at + " raised north/host.blocked/b 1 true\n"
		}
		want += `3m3s raised north/host.blocked/b 1 false
3m3s cleared north/host.blocked/b 3 true
3m3s raised north/alarm.test/b 4 false
delivered
`
		if got.String() != want {
			t.Errorf("the requests and their problems are\n%s\nwant\n%s", &got, want)
		}
	})
}

func TestHostileReceivers(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/redirect":
			http.Redirect(w, r, "/ok", http.StatusTemporaryRedirect)
		case "/header":
			w.Header().Set("Large", strings.Repeat("x", 2*maxResponseBytes))
		case "/endless":
			for err := error(nil); err == nil; {
				_, err = w.Write(make([]byte, 4096))
			}
		case "/ok":
			if r.Header.Get("Authorization") != "Bearer secret" {
				w.WriteHeader(http.StatusUnauthorized)
			}
		}
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for _, c := range []struct {
		path string
		cas  []byte
		want string
	}{
		{"/ok", ca, "<nil>"}, {"/ok", nil, "certificate"}, {"/redirect", ca, "status 307"}, {"/header", ca, "exceeded"},
		{"/endless", ca, "<nil>"},
	} {
		s := Settings{URL: server.URL + c.path, CAs: c.cas, Token: "secret"}
		p := poster{frontend.Env[Settings]{Settings: s}, newClient(s)}
		err := fmt.Sprint(p.post(t.Context(), Body{}))
		if !strings.Contains(err, c.want) || strings.Contains(err, s.URL) {
			t.Errorf("post() to %s = %s; want %s, and no URL", c.path, err, c.want)
		}
	}
}
