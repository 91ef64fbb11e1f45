package qga

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// port starts a fake agent port that replies to each request with the result of answers, and returns its path.
func port(t testing.TB, answers func(asked string) string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "a")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				b := make([]byte, 4096)
				for {
					n, err := c.Read(b)
					if err != nil {
						return
					}
					if _, err := c.Write([]byte(answers(string(b[:n])))); err != nil {
						return
					}
				}
			}()
		}
	}()
	return path
}

// synced returns a handler that answers guest-sync-delimited like a real agent, and all other commands with other.
func synced(other string) func(string) string {
	return func(asked string) string {
		if _, rest, is := strings.Cut(asked, `"id":`); is {
			id, _, _ := strings.Cut(rest, "}")
			return `{"error":{"class":"GenericError","desc":"half a command"}}` + "\n\xff" + `{"return": ` + id + "}\n"
		}
		return other
	}
}

func within(t testing.TB, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	t.Cleanup(cancel)
	return ctx
}

func TestDialSkipsStaleReplies(t *testing.T) {
	c, err := Dial(within(t, time.Second), port(t, synced(`{"return": "thawed"}`+"\n")))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var status string
	if err := c.Call(within(t, time.Second), "guest-fsfreeze-status", nil, &status); err != nil || status != "thawed" {
		t.Errorf("Call() = %q, %v; want thawed", status, err)
	}
}

func TestDialTimesOutWithoutAgent(t *testing.T) {
	began := time.Now()
	_, err := Dial(within(t, 50*time.Millisecond), port(t, func(string) string { return "" }))
	if err == nil || !strings.Contains(err.Error(), "no guest agent answers in time") ||
		time.Since(began) > 5*time.Second {
		t.Errorf("Dial() = %v after %v; want a timeout error at the deadline", err, time.Since(began))
	}
}

func TestAgentErrorHasErrorType(t *testing.T) {
	c, err := Dial(within(t, time.Second),
		port(t, synced(`{"error":{"class":"CommandNotFound","desc":"it is disabled"}}`+"\n")))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var refused *Error
	if err := c.Call(within(t, time.Second), "guest-fsfreeze-freeze", nil, nil); !errors.As(err, &refused) ||
		refused.Class != "CommandNotFound" {
		t.Errorf("Call() = %v; want the agent's refusal", err)
	}
}

// The guest is untrusted. No reply may make the client exceed its deadline or use unbounded memory.
func FuzzAnswer(f *testing.F) {
	f.Add([]byte("\xff{\"return\": 1}\n"))
	f.Add([]byte("{\"return\": {}}\n\xff\xff\n"))
	f.Add([]byte(strings.Repeat("x", 2*maxAnswer)))
	f.Fuzz(func(t *testing.T, answer []byte) {
		ours, theirs := net.Pipe()
		defer ours.Close()
		go func() {
			defer theirs.Close()
			b := make([]byte, 4096)
			for {
				if _, err := theirs.Read(b); err != nil {
					return
				}
				if _, err := theirs.Write(answer); err != nil {
					return
				}
			}
		}()
		c := connected(ours)
		ctx := within(t, 20*time.Millisecond)
		if c.Sync(ctx) == nil && !strings.Contains(string(answer), "return") {
			t.Errorf("Sync() accepts the invalid reply %q", answer)
		}
	})
}

func TestHostileAgentIsBounded(t *testing.T) {
	for name, flood := range map[string]string{
		"short lines": strings.Repeat("\xff\n", 2*maxStale),
		"long lines":  strings.Repeat("\xff"+strings.Repeat(" ", maxAnswer/2)+"\n", 4*maxSkip/maxAnswer),
	} {
		_, err := Dial(within(t, 10*time.Second), port(t, func(string) string { return flood }))
		if err == nil || !strings.Contains(err.Error(), "too much") {
			t.Errorf("%s: Dial() = %v; want it to give up", name, err)
		}
	}
	text := (&Error{Desc: strings.Repeat("\x1b[2J\n", 9999)}).Error()
	if len(text) > 200 || strings.ContainsAny(text, "\x1b\n") {
		t.Errorf("Error() = %.300q; want a short printable text", text)
	}
}
