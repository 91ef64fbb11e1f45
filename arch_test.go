package bumpless

import (
	"errors"
	"go/build"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// rule forbids every package under pkg to import anything under one of
// the paths in not.
type rule struct {
	pkg string
	not []string
	why string
}

var pureNot = []string{"net", "os", "sync", "math/rand", "crypto/rand", "golang.org/x/sys", "syscall", "io/ioutil"}

const pureWhy = "pure: time, randomness and effects come in as values, so that the simulator can drive it"

var noHypervisor = []string{"bumpless/migrate/qmp", "bumpless/migrate/qemu", "bumpless/migrate/libxc", "bumpless/migrate/xen"}

const noHypervisorWhy = "migrate/qemu alone speaks to QEMU, migrate/xen to Xen: whatever moves a guest fits both"

var rules = []rule{
	{"ha", []string{"bumpless/appliance", "bumpless/migrate", "bumpless/iec61850", "bumpless/watchdog", "bumpless/image"}, "the five parts meet in appliance only"},
	{"migrate", []string{"bumpless/appliance", "bumpless/ha", "bumpless/iec61850", "bumpless/watchdog", "bumpless/image"}, "the five parts meet in appliance only"},
	{"iec61850", []string{"bumpless/appliance", "bumpless/ha", "bumpless/migrate", "bumpless/watchdog", "bumpless/image"}, "the five parts meet in appliance only"},
	{"watchdog", []string{"bumpless/appliance", "bumpless/ha", "bumpless/migrate", "bumpless/iec61850", "bumpless/image"}, "the five parts meet in appliance only"},
	{"image", []string{"bumpless/appliance", "bumpless/ha", "bumpless/migrate", "bumpless/iec61850", "bumpless/watchdog"}, "the five parts meet in appliance only"},
	{"migrate/move", noHypervisor, noHypervisorWhy},
	{"migrate/disks", noHypervisor, noHypervisorWhy},
	{"migrate/trace", noHypervisor, noHypervisorWhy},
	{"migrate/send", noHypervisor, noHypervisorWhy},
	{"migrate/receive", noHypervisor, noHypervisorWhy},
	{"appliance/cli/console", []string{"bumpless/appliance/cli"}, "whoever types at a serial port reads and writes no files of the host"},
	{"ha/agent", pureNot, pureWhy},
	{"ha/replicated", pureNot, pureWhy},
	{"ha/replicated", []string{"bumpless/ha/agent"}, "what all hosts agree about does not depend on one host's clock"},
	{"ha/plan", pureNot, pureWhy},
	{"migrate/pages", pureNot, pureWhy},
	{"migrate/policy", pureNot, pureWhy},
	{"migrate/replay", pureNot, pureWhy},
	{"watchdog/deadline", pureNot, pureWhy},
	{"watchdog/health", pureNot, pureWhy},
	{"image/slot", pureNot, pureWhy},
}

// home says which one package may import a third-party module. golang.org/x/sys
// is the standard library's own system-call layer and may be used at any edge.
var home = map[string]string{
	"github.com/hashicorp/raft":           "ha/raftlog",
	"github.com/hashicorp/raft-boltdb/v2": "ha/raftlog",
	"github.com/hashicorp/go-hclog":       "ha/raftlog", // raft takes its logger as this type
	"go.etcd.io/bbolt":                    "ha/raftlog", // raft-boltdb's store, for its lock's time limit
	"go.bug.st/serial":                    "appliance/cli/console",
	"github.com/goccy/go-yaml":            "appliance/config",
	"libvirt.org/go/libvirtxml":           "appliance/vm/importer",
	"github.com/spf13/cobra":              "appliance/cli/commands",
	"github.com/spf13/pflag":              "appliance/cli/commands",
	"github.com/klauspost/compress":       "migrate/link",
	"github.com/DataDog/zstd":             "migrate/link", // libzstd, where there is cgo: twice as fast on guest RAM
	"github.com/google/gopacket":          "iec61850/ether",
	"github.com/bougou/go-ipmi":           "watchdog/fence",
	"github.com/stmcginnis/gofish":        "watchdog/fence",
	"github.com/mdlayher/ethtool":         "watchdog/fence",   // Wake-on-LAN of a port
	"golang.org/x/net":                    "appliance/cli/doctor", // ICMP echo
	"github.com/prometheus/procfs":        "watchdog/sensors",
	"github.com/jsimonetti/rtnetlink":     "appliance/host/bridge",
	"github.com/mdlayher/genetlink":       "watchdog/sensors", // PRP's nodes
	"github.com/mdlayher/netlink":         "appliance/host/bridge", // rtnetlink's socket, for its events
	"github.com/google/nftables":          "appliance/host/bridge",
	"github.com/diskfs/go-diskfs":         "image/disk", // GPT
	"github.com/foxboron/go-uefi":         "image",      // Secure Boot signatures: made in build, checked in secureboot
	"github.com/CycloneDX/cyclonedx-go":   "image/build",
	"github.com/google/go-tpm":            "image/tpm",
}

func under(path, root string) bool {
	return path == root || strings.HasPrefix(path, root+"/")
}

func TestNoPackageImportsWhatTheHouseForbids(t *testing.T) {
	packages := 0
	err := filepath.WalkDir(".", func(dir string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		if dir != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "out" || d.Name() == "testdata") {
			return fs.SkipDir
		}
		p, err := build.ImportDir(dir, 0)
		if err != nil {
			if _, none := err.(*build.NoGoError); none {
				return nil
			}
			return err
		}
		packages++
		checkImports(t, dir, p.Imports)
		checkDoc(t, filepath.Join(dir, "doc.go"))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if packages == 0 {
		t.Fatal("no package was read")
	}
}

func checkImports(t *testing.T, dir string, imports []string) {
	for _, imp := range imports {
		for _, r := range rules {
			if !under(dir, r.pkg) {
				continue
			}
			for _, not := range r.not {
				if under(imp, not) {
					t.Errorf("%s imports %s: %s", dir, imp, r.why)
				}
			}
		}
		checkHome(t, dir, imp)
	}
}

func checkHome(t *testing.T, dir, imp string) {
	if !strings.Contains(strings.Split(imp, "/")[0], ".") || under(imp, "golang.org/x/sys") {
		return
	}
	for module, room := range home {
		if under(imp, module) && under(dir, room) {
			return
		}
	}
	t.Errorf("%s imports %s: a third-party module has one home, listed in arch_test.go", dir, imp)
}

// checkDoc wants words only in a doc.go: nobody looks for code there.
func checkDoc(t *testing.T, path string) {
	f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err != nil {
		t.Error(err)
	} else if len(f.Decls) > 0 {
		t.Errorf("%s holds code: a file that is named after it is found", path)
	}
}
