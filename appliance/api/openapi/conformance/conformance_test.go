package conformance

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/appliance/api/rpc"
)

func load(t *testing.T) *Checker {
	t.Helper()
	c, err := Load(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// fill gives every pointer, slice and map in v one element, down to the given depth.
func fill(v reflect.Value, depth int) {
	if depth == 0 || !v.CanSet() || v.Type() == reflect.TypeFor[json.RawMessage]() {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), depth-1)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), depth-1)
	case reflect.Map:
		element := reflect.New(v.Type().Elem()).Elem()
		fill(element, depth-1)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), element)
	case reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i), depth)
		}
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int64:
		v.SetInt(-1)
	case reflect.Float64:
		v.SetFloat(0.5)
	}
}

// At each depth, the values below it are nil, so every nullable field is checked both with and without a value.
func TestEveryTypeMatchesItsSchema(t *testing.T) {
	c := load(t)
	for _, r := range api.Routes() {
		if r.Effect == api.EffectInternal {
			continue
		}
		kind, request, response := r.Shape()
		for depth := range 6 {
			encode := func(typ reflect.Type) []byte {
				v := reflect.New(typ).Elem()
				fill(v, depth)
				b, err := json.Marshal(v.Interface())
				if err != nil {
					t.Fatal(err)
				}
				return b
			}
			err := c.Request(r, encode(request))
			switch kind {
			case api.KindEndpoint:
				err = errors.Join(err, c.Response(r, 200, "application/json", encode(response)))
			case api.KindWatch:
				err = errors.Join(err, c.Response(r, 200, "application/jsonl", []byte(`{"line":`+string(encode(response))+`}`)))
			}
			if err != nil {
				t.Errorf("%.600v (run `make docs` if the type has changed)", err)
				break
			}
		}
	}
}

func TestSchemasRejectWrongValues(t *testing.T) {
	c := load(t)
	status, err := json.Marshal(apitest.Site)
	if err != nil {
		t.Fatal(err)
	}
	for old, wrong := range map[string]string{
		`"index":41`:      `"index":null`,
		`"site":"north",`: ``,
		`"condition":""`:  `"condition":"splendid"`,
		`"votes":true`:    `"votes":1`,
	} {
		body := strings.Replace(string(status), old, wrong, 1)
		if c.Response(api.GetStatus.Route, 200, "application/json", []byte(body)) == nil {
			t.Errorf("a status with %q instead of %q is accepted", wrong, old)
		}
	}
	if c.Request(api.Drain.Route, []byte(`{"host":"a","dryrun":true}`)) == nil {
		t.Error("a request with an unknown field is accepted")
	}
}

func TestResponsesOfTheServerMatchTheDescription(t *testing.T) {
	c := load(t)
	for _, test := range []struct {
		route   *api.Route
		request string
		refuse  error
		status  int
	}{
		{api.GetStatus.Route, `{}`, nil, 200},
		{api.ListEvents.Route, `{}`, nil, 200},
		{api.ListStreams.Route, `{}`, nil, 200},
		{api.WatchOperation.Route, `{"id":"host-a"}`, nil, 200},
		{api.Drain.Route, `{"host":"host-a"}`, nil, 200},
		{api.Drain.Route, `{"hots":"host-a"}`, nil, 400},
		{api.Drain.Route, `{}`, &api.Refusal{Code: "permission-denied"}, 403},
		{api.Drain.Route, `{}`, &api.Refusal{Code: "unknown-host"}, 409},
		{api.WatchOperation.Route, `{}`, io.ErrUnexpectedEOF, 500},
	} {
		daemon := &apitest.Daemon{Refuse: test.refuse, Plays: apitest.Drained()}
		server := rpc.NewServer("host-a", daemon.Mux(), slog.New(slog.DiscardHandler))
		socket := filepath.Join(t.TempDir(), "s")
		l, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		go server.Serve(l, nil)
		t.Cleanup(func() { server.Close() })
		client := http.Client{Transport: &http.Transport{
			DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) },
		}}
		response, err := client.Post("http://host/v1/"+test.route.Name, "application/json", strings.NewReader(test.request))
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || response.StatusCode != test.status || len(body) == 0 {
			t.Fatalf("%s %s: status %d, %q, %v; want %d", test.route.Name, test.request, response.StatusCode, body, err,
				test.status)
		}
		for line := range bytes.Lines(body) {
			if err := c.Response(test.route, response.StatusCode, response.Header.Get("Content-Type"), line); err != nil {
				t.Errorf("%.600v", err)
			}
		}
	}
}
