package qemu

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"bumpless/appliance/vm"
)

func TestOnlyTheGuestsEventsAreAFlood(t *testing.T) {
	for event, want := range map[string]error{"RTC_CHANGE": vm.ErrFlood, "MIGRATION_PASS": nil} {
		dir, err := os.MkdirTemp("", "q") // the path of a socket must be short
		if err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(dir)
		r := &Runner{Store: vm.Store{RunDir: dir}}
		if err := os.MkdirAll(r.Dir("g", 1), 0o700); err != nil {
			t.Fatal(err)
		}
		l, err := net.Listen("unix", filepath.Join(r.Dir("g", 1), vm.EventSocket))
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		handled := make(chan struct{}, 1)
		go sendEvents(l, event, handled)
		if err := r.Watch(t.Context(), "g", 1, func(vm.Event) { handled <- struct{}{} }); !errors.Is(err, want) {
			t.Errorf("Watch() with many %s events = %v; want %v", event, err, want)
		}
		close(handled)
	}
}

// sendEvents acts as a monitor that sends the event 5000 times. After every 50, it waits until a reset was handled, so
// that the client drops none.
func sendEvents(l net.Listener, event string, handled <-chan struct{}) {
	conn, err := l.Accept()
	if err != nil {
		return
	}
	defer conn.Close()
	fmt.Fprintln(conn, `{"QMP": {}}`)
	var command struct{ ID json.RawMessage }
	if json.NewDecoder(conn).Decode(&command) != nil {
		return
	}
	fmt.Fprintf(conn, `{"return": {}, "id": %s}`+"\n", command.ID)
	for range 100 {
		for range 50 {
			fmt.Fprintf(conn, `{"event": %q}`+"\n", event)
		}
		fmt.Fprintln(conn, `{"event": "RESET"}`)
		<-handled
	}
}
