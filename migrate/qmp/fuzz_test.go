package qmp

import (
	"context"
	"io"
	"net"
	"path/filepath"
	"testing"
	"time"
)

// FuzzMonitor plays a compromised QEMU, which sends arbitrary bytes in response to a command and then closes the
// connection. The client must end by itself.
func FuzzMonitor(f *testing.F) {
	f.Add([]byte(`{"event":"STOP","data":{}}` + "\n" + `{"return":{"status":"running"}}` + "\n"))
	f.Add([]byte(`{"error":{"class":"GenericError","desc":"no"}}` + "\n" + `{"QMP":{}}` + "\n"))
	f.Add([]byte(`{"id":7,"return":[`))
	path := filepath.Join(f.TempDir(), "qmp")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		f.Fatal(err)
	}
	defer l.Close()
	f.Fuzz(func(t *testing.T, response []byte) {
		go func() {
			conn, err := l.AcceptUnix()
			if err != nil {
				return
			}
			defer conn.Close()
			for _, message := range [][]byte{[]byte(`{"QMP":{}}` + "\n"), []byte(`{"return":{}}` + "\n")} {
				_, _ = conn.Write(message)           // the client reports a lost connection
				_, _ = conn.Read(make([]byte, 4096)) // the next command
			}
			_, _ = conn.Write(response) // the client may reject it halfway
			_ = conn.CloseWrite()
			_, _ = io.Copy(io.Discard, conn)
		}()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c, err := Dial(ctx, path)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		var result struct{ Status string }
		err = c.Execute(ctx, "query-status", nil, &result)
		select {
		case <-c.Gone():
		case <-ctx.Done():
			t.Fatalf("Execute() = %v, and the client has not noticed the end of the connection", err)
		}
	})
}
