package released

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence"
	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/identity/pki"
	"bumpless/appliance/storage/backup"
	"bumpless/appliance/testbed/repo"
	"bumpless/ha/replicated"
	"bumpless/image/bundle"
)

// get returns a function that returns value, or ends the test if err is not nil.
func get[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		Must(t, err)
		return value
	}
}

func line(t *testing.T, value any) []byte { return append(get(json.Marshal(value))(t), '\n') }

func TestReleasedFormatOfRaftCommandsAndSnapshots(t *testing.T) {
	Check(t, "raft", func(t *testing.T, dir string) {
		var all replicated.Command // with every operation at once
		var state replicated.State
		Fill(&all)
		Fill(&state)
		WriteFile(t, dir, "commands.json", get(all.Encode())(t))
		WriteFile(t, dir, "snapshot.json", get(state.Encode())(t))
	}, func(t *testing.T, dir string) {
		commands, snapshot := ReadFile(t, dir, "commands.json"), ReadFile(t, dir, "snapshot.json")
		Kept(t, "command", commands, get(replicated.DecodeCommand(commands))(t))
		Kept(t, "snapshot", snapshot, get(replicated.DecodeState(snapshot))(t))
	})
}

func TestReleasedFormatOfOperations(t *testing.T) {
	open := func(t *testing.T, dir string) *api.Mux {
		mux := api.NewMux(slog.New(slog.DiscardHandler))
		Must(t, mux.Operations().Open("host-a", filepath.Join(dir, "operations.json")))
		return mux
	}
	Check(t, "operations", func(t *testing.T, dir string) {
		mux := open(t, dir)
		api.Handle(mux, api.RunDrill, func(context.Context, api.Caller, api.DrillRequest, func(api.Progress)) error {
			return nil
		})
		get(api.RunDrill.RunScheduled(t.Context(), mux, api.DrillRequest{Kind: "move", Target: "main1"}))(t)
	}, func(t *testing.T, dir string) {
		if l := open(t, dir).Operations().List(); len(l) != 1 || l[0].Title() != "drill move main1" || l[0].Err() != nil {
			t.Errorf("the operations are %+v; want a move drill that has succeeded", l)
		}
	})
}

// exchange is a request of the API with its response.
type exchange struct {
	Route    string          `json:"route"`
	Request  json.RawMessage `json:"request"`
	Response json.RawMessage `json:"response"`
}

func TestReleasedFormatOfTheAPI(t *testing.T) {
	filled := func(t *testing.T, of reflect.Type) []byte {
		p := reflect.New(of).Interface()
		Fill(p)
		return get(json.Marshal(p))(t)
	}
	read := func(t *testing.T, what string, old []byte, as reflect.Type) {
		p := reflect.New(as).Interface()
		if err := json.Unmarshal(old, p); err != nil {
			t.Errorf("%s: %v", what, err)
		}
		Kept(t, what, old, p)
	}
	routes := api.Routes()
	Check(t, "api", func(t *testing.T, dir string) {
		var text []byte
		for _, r := range routes {
			_, request, response := r.Shape()
			text = append(text, line(t, exchange{r.Name, filled(t, request), filled(t, response)})...)
		}
		WriteFile(t, dir, "requests.jsonl", text)
	}, func(t *testing.T, dir string) {
		for text := range bytes.Lines(ReadFile(t, dir, "requests.jsonl")) {
			var old exchange
			Must(t, json.Unmarshal(text, &old))
			i := slices.IndexFunc(routes, func(r *api.Route) bool { return r.Name == old.Route })
			if i < 0 {
				t.Errorf("this version lacks the route %s", old.Route)
				continue
			}
			_, request, response := routes[i].Shape()
			read(t, old.Route+" request", old.Request, request)
			read(t, old.Route+" response", old.Response, response)
		}
	})
}

// yamlKeys returns the paths of all keys that a configuration type has.
func yamlKeys(path string, of reflect.Type) (keys []string) {
	switch of.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return yamlKeys(path, of.Elem())
	case reflect.Struct:
		for f := range of.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
			if f.Anonymous {
				keys = append(keys, yamlKeys(path, f.Type)...)
			} else if name != "" && name != "-" {
				keys = append(append(keys, path+"."+name), yamlKeys(path+"."+name, f.Type)...)
			}
		}
	}
	return keys
}

func TestReleasedFormatOfSiteAndHostFiles(t *testing.T) {
	keys := slices.Concat(yamlKeys("site", reflect.TypeFor[config.Site]()), yamlKeys("host", reflect.TypeFor[config.Local]()))
	Check(t, "config", func(t *testing.T, dir string) {
		text := ReadFile(t, repo.Path("appliance/config"), "example.yaml")
		site := get(config.Parse("example.yaml", text))(t)
		WriteFile(t, dir, "site.yaml", text)
		WriteFile(t, dir, "host.yaml", site.Local().YAML())
		Must(t, config.Saved{Site: site, LogID: "log"}.Write(dir))
		// No valid file has all keys. A default is part of the format, because files omit it.
		WriteFile(t, dir, "keys.txt", []byte(strings.Join(keys, "\n")+"\n"))
		WriteFile(t, dir, "with-defaults.json", get(yaml.MarshalWithOptions(site, yaml.JSON()))(t))
	}, func(t *testing.T, dir string) {
		site := get(config.Load(filepath.Join(dir, "site.yaml")))(t)
		Kept(t, "site", ReadFile(t, dir, "with-defaults.json"),
			json.RawMessage(get(yaml.MarshalWithOptions(site, yaml.JSON()))(t)))
		local := get(config.ParseLocal("host.yaml", ReadFile(t, dir, "host.yaml")))(t)
		if !bytes.Equal(local.YAML(), site.Local().YAML()) {
			t.Errorf("the host file is read as\n%s\nwant\n%s", local.YAML(), site.Local().YAML())
		}
		local.StateDir, local.RunDir = dir, dir
		if saved := get(local.Saved())(t); saved.LogID != "log" || len(saved.Site.Guests) != len(site.Guests) {
			t.Errorf("the saved configuration is read as %+v; want the site with its log", saved)
		}
		for _, key := range strings.Fields(string(ReadFile(t, dir, "keys.txt"))) {
			if !slices.Contains(keys, key) {
				t.Errorf("this version lacks the key %s", key)
			}
		}
	})
}

// signers creates a CA with two hosts, and copies only its certificate into dir.
func signers(t *testing.T, dir string) (list []*evidence.Signer) {
	keys := t.TempDir()
	ca := get(pki.Init(keys, "north"))(t)
	for _, host := range []string{"host-a", "host-b"} {
		Must(t, ca.Host(host))
		list = append(list, get(evidence.LoadSigner(keys+"/"+host+".crt", keys+"/"+host+".key"))(t))
	}
	WriteFile(t, dir, "ca.crt", ReadFile(t, keys, "ca.crt"))
	return list
}

func TestReleasedFormatOfRecords(t *testing.T) {
	Check(t, "records", func(t *testing.T, dir string) {
		hosts, store := signers(t, dir), get(evidence.Open(filepath.Join(dir, "store")))(t)
		var export []byte
		for range 2 {
			r := evidence.Record{Site: "north", Writer: "host-a", Kind: evidence.Move, BeganMs: 1, EndedMs: 2,
				Text: "main1 was moved", Outcome: "moved"}.Evaluate()
			export = append(export, line(t, get(store.Write(r, func(e evidence.Envelope) []evidence.Signature {
				return []evidence.Signature{get(hosts[0].Sign(e))(t), get(hosts[1].Sign(e))(t)}
			}))(t))...)
		}
		WriteFile(t, dir, "export.jsonl", export)
		var all evidence.Record
		Fill(&all)
		WriteFile(t, dir, "all-fields.json", line(t, all))
	}, func(t *testing.T, dir string) {
		list := get(evidence.Read(bytes.NewReader(ReadFile(t, dir, "export.jsonl"))))(t)
		report := get(evidence.Verify(list, get(evidence.Authority(dir+"/ca.crt"))(t), nil))(t)
		if !report.Sound() || len(report.Records) != 2 {
			t.Errorf("Verify() = %+v; want 2 sound records", report)
		}
		if store := get(evidence.Open(dir + "/store"))(t); len(store.List()) != 2 || len(store.Damaged()) > 0 {
			t.Errorf("the store has %d records and the damage %q; want 2 and none", len(store.List()), store.Damaged())
		}
		var all evidence.Record
		Must(t, json.Unmarshal(ReadFile(t, dir, "all-fields.json"), &all))
		Kept(t, "record", ReadFile(t, dir, "all-fields.json"), all)
	})
}

func TestReleasedFormatOfTheAuditTrail(t *testing.T) {
	// add appends an entry to the trail in dir, and verifies the whole trail.
	add := func(t *testing.T, dir string) trail.Report {
		ctx, stop := context.WithCancel(t.Context())
		log, done := trail.Open(dir, "host-a", trail.Capacity), make(chan struct{})
		go func() { log.Run(ctx); close(done) }()
		defer func() { stop(); <-done }()
		log.Add(trail.Entry{Category: trail.Command, Action: "move", Result: trail.Done, User: "anna", Role: "OPERATOR",
			Details: map[string]string{"guest": "main1"}}, trail.Source{Name: "anna", Trusted: true})
		log.Flush(ctx)
		return get(log.Verify(ctx))(t)
	}
	Check(t, "audit-trail", func(t *testing.T, dir string) {
		add(t, dir)
		WriteFile(t, dir, "report.json", line(t, add(t, dir)))
	}, func(t *testing.T, dir string) {
		var old trail.Report
		Must(t, json.Unmarshal(ReadFile(t, dir, "report.json"), &old))
		Must(t, os.Remove(dir+"/report.json"))
		if lines := get(trail.ReadAfter(dir, 0))(t); len(lines) < 2 || lines[0].Entry.User != "anna" {
			t.Errorf("ReadAfter() = %+v; want the entries of user anna", lines)
		}
		if now := add(t, dir); len(now.Problems) > 0 || now.Last.Number <= old.Last.Number {
			t.Errorf("Verify() = %+v; want an intact trail that continues after entry %d", now, old.Last.Number)
		}
	})
}

func TestReleasedFormatOfBackups(t *testing.T) {
	const content = "the data of a disk"
	file := backup.GuestFile("main1", "disk")
	open := func(t *testing.T, dir string) (backup.Store, backup.Trust) {
		store := get(backup.OpenDir(dir))(t)
		t.Cleanup(func() { store.Close() })
		return store, backup.Trust{Site: "north", Authority: get(evidence.Authority(dir + "/ca.crt"))(t)}
	}
	Check(t, "backup", func(t *testing.T, dir string) {
		key, public, err := backup.NewKey()
		Must(t, err)
		WriteFile(t, dir, "test-key.txt", []byte(key))
		host := signers(t, dir)[0]
		store, trust := open(t, dir)
		w := get(backup.Begin(store, trust, "host-a", []string{public}))(t)
		defer w.Close()
		Must(t, w.AddBytes(file, []byte(content)))
		get(w.Commit(host, []string{"main1"}, nil))(t)
	}, func(t *testing.T, dir string) {
		store, trust := open(t, dir)
		ids := get(backup.IDs(store))(t)
		if len(ids) != 1 {
			t.Fatalf("IDs() = %q; want one backup", ids)
		}
		b := get(backup.Open(store, ids[0]))(t)
		Must(t, trust.Check(b))
		r := get(b.Decrypt(get(backup.ParseKey(string(ReadFile(t, dir, "test-key.txt"))))(t)))(t)
		if got := get(r.ReadAll(t.Context(), file))(t); string(got) != content || !slices.Contains(b.Guests, "main1") {
			t.Errorf("the backup has the guests %q and the data %q; want main1 and %q", b.Guests, got, content)
		}
	})
}

// A host reads the bundle of the next release, so this version must also write what the releases have written.
func TestReleasedFormatOfBundles(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	var now bytes.Buffer
	m := bundle.Manifest{Version: "1.2.3", Hardware: bundle.Hardware, Security: 2, MinVersion: "1.0.0"}
	Must(t, bundle.Write(&now, m, []byte("kernel"), []byte("root"), key))
	Check(t, "bundle", func(t *testing.T, dir string) {
		WriteFile(t, dir, "update.bundle", now.Bytes())
	}, func(t *testing.T, dir string) {
		old := ReadFile(t, dir, "update.bundle")
		Must(t, get(bundle.Open(bytes.NewReader(old), []ed25519.PublicKey{key.Public().(ed25519.PublicKey)}))(t).Verify())
		if !bytes.Equal(old, now.Bytes()) {
			t.Error("this version writes another bundle than the release, whose hosts might refuse the update")
		}
	})
}
