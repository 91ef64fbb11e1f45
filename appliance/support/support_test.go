package support

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

// fill gives each slice and map below v one element, and sets each text to the result of text.
func fill(v reflect.Value, owner reflect.Type, f reflect.StructField, text func(reflect.Type, reflect.StructField) string) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(text(owner, f))
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() {
				fill(v.Field(i), v.Type(), field, text)
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), owner, f, text)
	case reflect.Map:
		element := reflect.New(v.Type().Elem()).Elem()
		fill(element, owner, f, text)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), element)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), owner, f, text)
	case reflect.Uint8, reflect.Interface, reflect.Array:
		panic(fmt.Sprintf("mapTexts cannot remove a secret from %s.%s", owner, f.Name))
	}
}

func TestEveryTextOfTheConfigurationIsClassified(t *testing.T) {
	suspicious := regexp.MustCompile(`pass|secret|token|key_file|^key$|community|credential`)
	fill(reflect.ValueOf(&config.Site{}).Elem(), nil, reflect.StructField{}, func(owner reflect.Type, f reflect.StructField) string {
		name := f.Tag.Get("yaml")
		if c := classOf(owner, f); c == unclassified || c == public && suspicious.MatchString(name) {
			t.Errorf("list the field %s of %s in classes, as public, secret or secretFile", name, owner)
		}
		return ""
	})
}

// unpack writes a bundle, and returns its files.
func unpack(t *testing.T, ways map[string][]Fetch, hosts ...string) (map[string]string, error) {
	t.Helper()
	var out bytes.Buffer
	b := Bundle{Hosts: hosts, Ways: func(host string) []Fetch { return ways[host] }, OnProgress: func(string, int64) {}}
	if _, err := b.Write(t.Context(), &out); err != nil {
		return nil, err
	}
	archive, err := zip.NewReader(bytes.NewReader(out.Bytes()), int64(out.Len()))
	must(t, err)
	files := map[string]string{}
	for _, f := range archive.File {
		r, err := f.Open()
		must(t, err)
		text, err := io.ReadAll(r)
		must(t, err)
		files[f.Name] = string(text)
	}
	return files, nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Every secret of the configuration and of its files has leaked into the logs, a response and an error.
func TestNoSecretReachesTheBundle(t *testing.T) {
	const marker = "S3CR3T"
	dir := t.TempDir()
	leaked := []string{
		"-----BEGIN EC PRIVATE KEY-----\n" + marker + "\n-----END EC PRIVATE KEY-----",
		"pbkdf2-sha256:1000:" + marker + ":" + marker, "AGE-SECRET-KEY-1" + marker, "Authorization: Bearer " + marker,
		"bumpless site join " + strings.Repeat(marker+"-", 7),
	}
	// This list repeats the classes, so that a wrong class fails the test.
	texts := regexp.MustCompile(`^(password|cmdline|smbios|oem_strings|url)$`)
	files := regexp.MustCompile(`^(password|token|key|authentication|privacy)_file$`)
	var site config.Site
	fill(reflect.ValueOf(&site).Elem(), nil, reflect.StructField{}, func(owner reflect.Type, f reflect.StructField) string {
		name := f.Tag.Get("yaml")
		text := fmt.Sprintf(`%s "<%d>" %[1]s`, marker, len(leaked))
		switch {
		case files.MatchString(name):
			path := filepath.Join(dir, owner.Name()+name)
			must(t, os.WriteFile(path, []byte(text+"\n"), 0o600))
			leaked = append(leaked, text)
			return path
		case texts.MatchString(name) || classOf(owner, f) != public:
			leaked = append(leaked, text)
			return text
		}
		return "plain"
	})
	var log bytes.Buffer
	for _, text := range leaked {
		slog.New(slog.NewTextHandler(&log, nil)).Info("leak", "text", text)
		log.WriteString(text + "\n")
	}
	log.WriteString("the last line\n")
	systemLog := filepath.Join(dir, "log")
	must(t, os.WriteFile(systemLog, log.Bytes(), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "journalctl"), []byte("#!/bin/sh\nexec /bin/cat "+systemLog+"\n"), 0o700))
	t.Setenv("PATH", dir)
	mux := api.NewMux(slog.New(slog.DiscardHandler))
	api.Handle(mux, api.GetStatus, api.IgnoreRequest(func(context.Context) (api.Status, error) {
		return api.Status{Site: "north", Notes: leaked}, nil
	}))
	api.Handle(mux, api.ListFences, api.IgnoreRequest(func(context.Context) ([]api.Fence, error) {
		return nil, errors.New("cannot log in with " + leaked[len(leaked)-1])
	}))
	daemon, before := mux.As(api.Caller{Role: api.Engineer}), string(site.YAML())
	got, err := unpack(t, map[string][]Fetch{
		"appliance": {Host{Site: site, Daemon: daemon, SystemLog: systemLog}.Collect},
		"debian":    {Host{Site: site, SystemLog: systemLog + "-absent"}.Collect},
	}, "appliance", "debian")
	must(t, err)
	for name, text := range got {
		if i := strings.Index(text, marker); i >= 0 {
			t.Errorf("%s has a secret: %q", name, text[max(0, i-60):i+len(marker)])
		}
	}
	for name, want := range map[string]string{
		"appliance/system.log": "the last line", "debian/daemon.log": "the last line", "appliance/status.json": "north",
		"debian/config.yaml": "site: plain", "README.txt": "cannot log in with REMOVED",
	} {
		if !strings.Contains(got[name], want) {
			t.Errorf("%s lacks %q: %s", name, want, got[name])
		}
	}
	if string(site.YAML()) != before {
		t.Error("Collect has changed the daemon's configuration")
	}
}

func TestALongLogKeepsItsEnd(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	must(t, os.WriteFile(path, []byte(strings.Repeat("a line of a log\n", maxFileBytes/8)+"the end\n"), 0o600))
	text, err := readEnd(path)
	if err != nil || len(text) > maxFileBytes || len(text) < maxFileBytes-16 || !bytes.HasPrefix(text, []byte("a line")) ||
		!bytes.HasSuffix(text, []byte("the end\n")) {
		t.Errorf("readEnd() = %d bytes, %v; want the complete lines of the last %d bytes", len(text), err, maxFileBytes)
	}
}

func TestBadHostsAreNotedAndDoNotFailTheBundle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sends := func(p api.SupportPart, times int) Fetch {
			return func(ctx context.Context, send func(api.SupportPart)) error {
				for i := 0; i < times && ctx.Err() == nil; i++ {
					send(p)
				}
				return nil
			}
		}
		silent := func(ctx context.Context, _ func(api.SupportPart)) error { <-ctx.Done(); return ctx.Err() }
		ways := map[string][]Fetch{
			"dead":     {silent},
			"indirect": {silent, sends(api.SupportPart{File: "log", Data: []byte("x")}, 2)},
			"escaping": {sends(api.SupportPart{File: "../../x", Data: []byte("x")}, 1)},
			"flooding": {sends(api.SupportPart{File: "log", Data: make([]byte, 1<<20)}, 1000)},
		}
		got, err := unpack(t, ways, "dead", "indirect", "escaping", "flooding", "../host")
		if err != nil || len(got) != 3 || got["indirect/log"] != "xx" || len(got["flooding/log"]) != MaxHostBytes ||
			!strings.Contains(got["README.txt"], "4 problems:\ndead: ") {
			t.Errorf("the bundle has %d files and the error %v: %s", len(got), err, got["README.txt"])
		}
		if _, err := unpack(t, ways, "dead"); err == nil {
			t.Error("Write() = nil without any file; want an error")
		}
	})
}
