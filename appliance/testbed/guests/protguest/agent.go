package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// quiet emulates fsfreeze for the raw disk, which has no file system. It is held during each block write, and by the
// guest agent from freeze to thaw.
var quiet sync.Mutex

// startAgent emulates the QEMU guest agent commands that a host uses, if the machine has the agent's port.
func startAgent() error {
	port, err := openPort("org.qemu.guest_agent.0")
	if port != nil {
		go answer(port)
	}
	return err
}

// answer serves guest agent commands. Reads fail while the host is not connected, so it retries them.
func answer(port *os.File) {
	frozen := false
	for in := bufio.NewReader(port); ; {
		line, err := in.ReadBytes('\n')
		if err != nil {
			time.Sleep(10 * time.Millisecond)
			continue
		}
		var asked struct {
			Execute   string `json:"execute"`
			Arguments struct {
				ID   int64 `json:"id"`
				Time int64 `json:"time"`
			} `json:"arguments"`
		}
		if json.Unmarshal(bytes.TrimLeft(line, "\xff"), &asked) != nil {
			continue
		}
		result, before := any(struct{}{}), ""
		switch asked.Execute {
		case "guest-sync-delimited":
			result, before = asked.Arguments.ID, "\xff"
		case "guest-fsfreeze-freeze":
			if !frozen {
				quiet.Lock()
			}
			frozen, result = true, 1
		case "guest-fsfreeze-thaw":
			if frozen {
				quiet.Unlock()
			}
			frozen, result = false, 1
		case "guest-fsfreeze-status":
			result = map[bool]string{true: "frozen", false: "thawed"}[frozen]
		case "guest-get-time":
			result = time.Now().UnixNano()
		case "guest-set-time":
			now := unix.NsecToTimeval(asked.Arguments.Time)
			if err := unix.Settimeofday(&now); err != nil {
				fmt.Println("protguest: set the clock:", err)
			}
		}
		text, err := json.Marshal(map[string]any{"return": result})
		if err == nil {
			_, err = fmt.Fprintf(port, "%s%s\n", before, text)
		}
		if err != nil {
			fmt.Println("protguest: agent:", err)
		}
	}
}
