package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"bumpless/appliance/testbed/protection"
)

// load is a workload of real programs. It may have a server, which runs continuously. Once the server responds, the
// commands in prepare run once, and then the commands in round are repeated forever.
type load struct {
	setUp   func() error
	server  []string
	answers []string // command that succeeds once the server responds
	prepare [][]string
	round   [][]string
	// result returns the output of one repetition of the workload, which must be the same each time. If result is nil,
	// only the exit status is checked.
	result func() ([]byte, error)
}

// loads maps names to workloads. cmd/bench-migrate/cases.go describes the memory that each one dirties.
var loads = map[string]func() load{
	protection.LoadRedis: func() load {
		const socket = "/tmp/redis.sock"
		return load{
			// Disable persistence, so that no snapshot disturbs one benchmark run but not another.
			server: []string{"/usr/bin/redis-server", "--port", "0", "--unixsocket", socket,
				"--save", "", "--appendonly", "no", "--dir", "/tmp"},
			answers: []string{"/usr/bin/redis-cli", "-s", socket, "ping"},
			// Create the keys first, so that the data does not grow while a benchmark compares methods.
			prepare: [][]string{{"/usr/bin/redis-benchmark", "-s", socket,
				"-t", "set,incr,hset", "-r", "50000", "-n", "150000", "-d", "256", "-P", "16", "-q"}},
			round: [][]string{{"/usr/bin/redis-benchmark", "-s", socket,
				"-t", "set,get,incr,lpush,rpop,hset", "-r", "50000", "-n", "10000", "-d", "256", "-q"}},
		}
	},
	protection.LoadPostgreSQL: func() load {
		bin := newest("/usr/lib/postgresql/*/bin")
		const data = "/tmp/data"
		return load{
			setUp: func() error {
				if err := os.RemoveAll(userlandDir + data); err != nil {
					return err
				}
				return runInUserland(bin+"/initdb", "-D", data, "-A", "trust", "-U", "load", "--no-sync", "--locale=C")
			},
			server: []string{bin + "/postgres", "-D", data, "-k", "/tmp", "-c", "listen_addresses=",
				"-c", "shared_buffers=64MB", "-c", "min_wal_size=32MB", "-c", "max_wal_size=64MB", "-c", "jit=off"},
			answers: []string{bin + "/pg_isready", "-h", "/tmp", "-d", "postgres"},
			prepare: [][]string{{bin + "/pgbench", "-h", "/tmp", "-U", "load", "-i", "-q", "-s", "3", "postgres"}},
			round: [][]string{
				{bin + "/pgbench", "-h", "/tmp", "-U", "load", "-n", "-c", "4", "-T", "10", "postgres"},
			},
		}
	},
	protection.LoadCompile: func() load {
		return load{
			setUp:  writeSources,
			round:  [][]string{{"/usr/bin/make", "-s", "-B", "-C", "/tmp/source"}},
			result: hashObjects,
		}
	},
}

// newest returns the last path that matches the pattern in the workloads' Debian file system, relative to the root of
// that file system.
func newest(pattern string) string {
	found, err := filepath.Glob(userlandDir + pattern)
	if err != nil || len(found) == 0 {
		return "/nowhere" // starting a program from this path fails with a clear error
	}
	return found[len(found)-1][len(userlandDir):]
}

// startLoad starts the workload that the settings select, if any.
func startLoad(s protection.Settings, c *counters) error {
	if s.Load == "" {
		return nil
	}
	if err := mountUserland(); err != nil {
		return err
	}
	go func() {
		for {
			err := loads[s.Load]().run(c)
			c.loadFailures.Add(1)
			fmt.Printf("protguest: load %s: %v\n", s.Load, err)
			time.Sleep(time.Second)
		}
	}()
	return nil
}

// serverTimeout is how long a newly started server may take to respond under emulation.
const serverTimeout = time.Minute

// run runs the workload. It returns only on error.
func (l load) run(c *counters) error {
	if l.setUp != nil {
		if err := l.setUp(); err != nil {
			return err
		}
	}
	if l.server != nil {
		server := inUserland(l.server...)
		if err := startNice(server, loadNice); err != nil {
			return err
		}
		defer func() {
			_ = server.Process.Kill() // the server may have crashed, which made the round fail
			_ = server.Wait()
		}()
		if err := l.awaitServer(); err != nil {
			return err
		}
	}
	for _, words := range l.prepare {
		if err := runInUserland(words...); err != nil {
			return err
		}
	}
	return l.rounds(c)
}

func (l load) awaitServer() error {
	for end := time.Now().Add(serverTimeout); ; time.Sleep(200 * time.Millisecond) {
		err := runInUserland(l.answers...)
		if err == nil || time.Now().After(end) {
			return err
		}
	}
}

// rounds repeats the workload's commands until they fail. A result that differs from the first one indicates memory
// corruption.
func (l load) rounds(c *counters) error {
	var first []byte
	for {
		for _, words := range l.round {
			if err := runInUserland(words...); err != nil {
				return err
			}
		}
		if l.result != nil {
			now, err := l.result()
			if err != nil {
				return err
			}
			if first == nil {
				first = now
			}
			if !bytes.Equal(now, first) {
				return errors.New("CORRUPT: the round's result differs from the first round's")
			}
		}
		c.loadRounds.Add(1)
	}
}

func runInUserland(words ...string) error {
	cmd := inUserland(words...)
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &output
	err := startNice(cmd, loadNice)
	if err == nil {
		err = cmd.Wait()
	}
	var status *exec.ExitError
	if errors.As(err, &status) {
		return fmt.Errorf("%s: %w: %.300s", words[0], err, output.Bytes()[max(0, output.Len()-300):])
	}
	return err
}

// hashObjects returns the SHA-256 hash of the compiled object files.
func hashObjects() ([]byte, error) {
	objects, err := filepath.Glob(userlandDir + "/tmp/source/*.o")
	if err != nil || len(objects) != sourceFiles {
		return nil, fmt.Errorf("%d objects were compiled, want %d", len(objects), sourceFiles)
	}
	slices.Sort(objects)
	hash := sha256.New()
	for _, path := range objects {
		b, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		hash.Write(b)
	}
	return hash.Sum(nil), nil
}
