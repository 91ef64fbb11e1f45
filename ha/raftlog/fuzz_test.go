package raftlog

import (
	"bytes"
	"slices"
	"testing"

	"bumpless/ha/raftlog/store"
	"bumpless/ha/replicated"

	"github.com/hashicorp/raft"
)

func FuzzDecodeGreeting(f *testing.F) {
	f.Add(greeting{kindRaft, "host-a/3f9c5e1b7a20d4c6", replicated.Identity{
		Log: replicated.Lineage{Origin: "5e", Incarnation: 2, ID: "6f", Host: "host-b"}, Member: "host-b/00", Boot: "11",
	}}.encode())
	f.Add(greeting{kind: refused}.encode())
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

func FuzzDecodeRequest(f *testing.F) {
	for _, body := range []string{`{"append":{"Term":1,"Entries":[null]}}`, `{"vote":{}}`, `{"join":"host-a/00"}`} {
		f.Add(append(greeting{kind: kindRaft, text: "host-a/00"}.encodeShort(), body...))
	}
	s := &stream{handleQuery: func(string, query) answer { return answer{} }}
	f.Fuzz(func(t *testing.T, b []byte) {
		g, body, err := decodeShortGreeting(b)
		if err != nil {
			return
		}
		if again := append(g.encodeShort(), body...); !bytes.Equal(again, b) {
			t.Errorf("decoding and encoding %q gives %q", b, again)
		}
		command, _ := decodeRPC(body) // nil after an error
		if r, ok := command.(*raft.AppendEntriesRequest); ok && slices.Contains(r.Entries, nil) {
			t.Errorf("decodeRPC(%q) has a nil entry, on which Raft panics", body)
		}
		_, _ = s.serveQuery("host-a", body) // only check that it does not panic
	})
}
