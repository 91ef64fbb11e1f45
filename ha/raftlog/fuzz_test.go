package raftlog

import (
	"bytes"
	"encoding/json"
	"testing"

	"bumpless/ha/raftlog/store"
)

func FuzzDecodeGreeting(f *testing.F) {
	f.Add(greeting{kindRaft, "host-a/3f9c5e1b7a20d4c6"}.encode())
	f.Add(greeting{refused, ""}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		g, err := decodeGreeting(b)
		if err != nil {
			return
		}
		if again, err := decodeGreeting(g.encode()); err != nil || again != g {
			t.Errorf("decodeGreeting(encode(%+v)) = %+v, %v", g, again, err)
		}
		if m, err := store.ParseMember(g.text); err == nil && (m.Name() == "" || len(m) > store.MaxMember) {
			t.Errorf("parseMember(%q) = %q", g.text, m)
		}
	})
}

func FuzzDecodeQuestion(f *testing.F) {
	for _, q := range []query{{}, {Join: "host-a/00", Applied: 7, Site: "5e"}} {
		b, err := json.Marshal(q)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		q, err := decodeLimited[query](bytes.NewReader(b))
		if err == nil && len(q.Join)+len(q.Site) > maxQuerySize {
			t.Errorf("a query of %d bytes was accepted; want at most %d", len(b), maxQuerySize)
		}
		_, _ = decodeLimited[answer](bytes.NewReader(b)) // only check that it does not panic
	})
}
