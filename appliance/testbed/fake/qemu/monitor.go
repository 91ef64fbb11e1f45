package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/vm"
)

// monitor implements the QMP commands that the daemon needs for a guest that never moves.
type monitor struct {
	incoming bool
	running  atomic.Bool
	hung     atomic.Bool
	panicked atomic.Bool
	clients  sync.Map // the open connections, as keys
}

// monitorSockets returns the paths of the sockets on which QEMU listens, according to its arguments.
func monitorSockets(args []string) (paths []string) {
	for _, a := range args {
		if rest, ok := strings.CutPrefix(a, "socket,id="); ok && strings.Contains(a, ",server=on") {
			_, rest, _ = strings.Cut(rest, "path=")
			path, _, _ := strings.Cut(rest, ",")
			paths = append(paths, path)
		}
	}
	return paths
}

func (m *monitor) listen(path string) error {
	l, err := net.Listen("unix", path)
	if err != nil {
		return err
	}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				fmt.Fprintln(os.Stderr, "fake QEMU: monitor:", err)
				return
			}
			if filepath.Base(path) == vm.HeartbeatSocket {
				go m.beat(c)
			} else {
				go m.serve(c)
			}
		}
	}()
	return nil
}

func (m *monitor) serve(c net.Conn) {
	defer c.Close()
	fmt.Fprintln(c, `{"QMP": {"version": {}, "capabilities": []}}`)
	m.clients.Store(c, nil)
	defer m.clients.Delete(c)
	for lines := bufio.NewScanner(c); lines.Scan(); {
		q := struct {
			Execute string          `json:"execute"`
			ID      json.RawMessage `json:"id"`
		}{ID: json.RawMessage("null")}
		if json.Unmarshal(lines.Bytes(), &q) != nil {
			return
		}
		fmt.Fprintf(c, `{"return": %s, "id": %s}`+"\n", m.answer(q.Execute), q.ID)
	}
}

func (m *monitor) answer(command string) string {
	switch command {
	case "stop":
		m.running.Store(false)
	case "system_powerdown": // the fake guest shuts down immediately
		time.AfterFunc(50*time.Millisecond, func() { os.Exit(0) }) // exit after the reply is sent
	case "ringbuf-read":
		return `"aGVsbG8K"`
	case "cont":
		m.running.Store(true)
	case "query-status":
		switch {
		case m.panicked.Load():
			return `{"status":"guest-panicked","running":false}`
		case m.running.Load():
			return `{"status":"running","running":true}`
		case m.incoming:
			return `{"status":"inmigrate","running":false}`
		}
		return `{"status":"paused","running":false}`
	case "query-version":
		return `{"qemu":{"major":10,"minor":0,"micro":2}}`
	case "query-cpus-fast", "query-cpu-definitions":
		return `[]`
	case "query-cpu-model-expansion":
		return `{"model":{"name":"max","props":{}}}`
	}
	return "{}"
}
