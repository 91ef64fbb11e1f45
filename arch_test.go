package bumpless

import (
	"errors"
	"fmt"
	"go/build"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// In the tables of this file, a path stands for a package and all packages below it. Paths of this module
// omit the module name. "p." stands for package p alone, and "p/*" for the packages below p without p itself.
// The rules apply to product code; test files may import anything.

// parts are the top-level folders that do not import each other or appliance. Only appliance connects them.
var parts = []string{"ha", "iec61850", "image", "migrate", "watchdog"}

// layers lists the folders of appliance, from the bottom up, with the other folders that each may import.
// Only package main, in appliance itself, may import all of them.
var layers = map[string][]string{
	"host":               {},
	"config":             {"host"},
	"evidence":           {"host"},
	"storage/backup":     {"host", "config", "evidence"},
	"identity/pki":       {"host", "config"},
	"vm":                 {"host", "config"},
	"storage/diskmark":   {"host", "config", "vm"},
	"storage/capture":    {"host", "config", "vm", "storage/diskmark"},
	"api":                {"host", "config", "evidence"},
	"identity/accounts":  {"host", "config", "api"},
	"identity/enrolment": {"host", "config", "identity/pki", "api"},
	"flows/setup":        {"host", "config", "identity/pki", "api", "identity/enrolment"},
	"stationbus":         {"host", "config", "evidence", "api"},
	"storage/diskimage":  {"host", "config", "vm", "api", "storage/diskmark"},
	"flows/guestadd":     {"host", "config", "vm", "api", "stationbus", "storage/diskimage"},
	"flows/update":       {"config", "api"},
	"flows/commission":   {"evidence", "api"},
	"support":            {"config", "api"},
	"support/doctor":     {"host", "config", "identity/pki", "vm", "api"},
	"identity/login":     {"host", "config", "identity/pki", "api"},
	"docs":               {},
	"frontend": {
		"host", "config", "evidence", "identity/pki", "api", "flows/guestadd", "flows/update", "docs",
		"identity/enrolment",
	},
	"daemon": {
		"host", "config", "identity/accounts", "evidence", "identity/pki", "vm", "api", "stationbus", "frontend",
		"identity/enrolment", "support", "identity/login", "storage",
	},
	"cli": {
		"host", "config", "evidence", "identity/pki", "vm", "api", "stationbus", "flows/guestadd", "flows/update",
		"frontend", "identity/enrolment", "flows/setup", "flows/commission", "support", "identity/login", "storage",
	},
	"system": {
		"host", "config", "identity/accounts", "evidence", "identity/pki", "api", "cli", "identity/enrolment",
		"flows/setup",
	},
	"testbed": {
		"host", "config", "evidence", "identity/pki", "vm", "api", "stationbus", "cli", "frontend",
		"identity/enrolment", "flows/setup", "storage",
	},
	"release": {"config", "api", "frontend"},
}

// A rule forbids the packages in from, other than those in except, to import the packages in deny.
type rule struct {
	from, except, deny []string
	reason             string
}

var rules = []rule{
	{
		from: []string{
			"ha/agent", "ha/plan", "ha/replicated", "image/slot", "migrate/pages", "migrate/policy", "migrate/replay",
			"watchdog/deadline", "watchdog/health", "appliance/daemon/monitor/alarm/annunciator", "iec61850/data",
			"iec61850/mms.", "iec61850/model", "iec61850/osi",
		},
		deny:   []string{"net", "os", "sync", "syscall", "math/rand", "crypto/rand", "io/ioutil", "golang.org/x/sys"},
		reason: "the package is pure: it receives time and randomness as values, so that a simulator can drive it",
	},
	{
		from:   []string{"ha/replicated"},
		deny:   []string{"ha/agent"},
		reason: "the replicated state must not depend on the clock of one host",
	},
	{
		from:   []string{"migrate/move", "migrate/receive", "migrate/send", "migrate/trace"},
		deny:   []string{"migrate/libxc", "migrate/qemu", "migrate/qmp", "migrate/xen"},
		reason: "the migration protocol must work with every hypervisor",
	},
	{
		from:   []string{"appliance"},
		except: []string{"appliance/release", "appliance/testbed"},
		deny:   []string{"image/build"},
		reason: "the program must not link the image builder",
	},
	{
		from:   []string{"appliance/api"},
		except: []string{"appliance/api/apitest", "appliance/api/rpc"},
		deny:   []string{"net/http", "crypto/tls", "appliance/api/rpc"},
		reason: "API types must not depend on the transport",
	},
	{
		from: []string{"appliance"},
		except: []string{
			"appliance.", "appliance/cli", "appliance/daemon", "appliance/testbed", "appliance/vm/qemu",
			"appliance/support/doctor",
		},
		deny:   []string{"appliance/vm/qemu"},
		reason: "package vm and the Xen driver must not depend on the QEMU driver",
	},
	{
		from: []string{"appliance"},
		except: []string{"appliance/support/doctor", "appliance/daemon/guests/instances", "appliance/testbed",
			"appliance/vm/xen"},
		deny:   []string{"appliance/vm/xen"},
		reason: "use the interfaces of package vm instead of the Xen driver",
	},
	{
		from:   []string{"appliance/cli/*", "appliance/daemon/*"},
		except: []string{"appliance/daemon/guests/instances"},
		deny:   []string{"appliance/vm/qemu."},
		reason: "use the interfaces of package vm instead of the QEMU driver",
	},
	{
		from: []string{"appliance/testbed/mergingunit", "appliance/testbed/observer", "appliance/testbed/protection"},
		deny: []string{
			"appliance/api", "appliance/evidence", "appliance/config", "appliance/host", "appliance/stationbus",
			"appliance/testbed.", "ha", "migrate", "watchdog",
		},
		reason: "the listener on the station bus must be independent of the product that it measures",
	},
	{
		from:   []string{"appliance/cli/console"},
		deny:   []string{"appliance/cli."},
		reason: "package cli reads and writes files of the host, which users of the serial console must not do",
	},
}

// moduleOwners maps each third-party module to the one folder that may import it. All packages may import
// golang.org/x/sys.
var moduleOwners = map[string]string{
	"github.com/hashicorp/raft":           "ha/raftlog",
	"github.com/hashicorp/raft-boltdb/v2": "ha/raftlog",
	"github.com/hashicorp/go-hclog":       "ha/raftlog", // raft takes its logger as this type
	"go.etcd.io/bbolt":                    "ha/raftlog", // raft-boltdb's store, for its lock's time limit
	"go.bug.st/serial":                    "appliance/cli/console",
	"github.com/goccy/go-yaml":            "appliance/config",
	"libvirt.org/go/libvirtxml":           "appliance/vm/importer",
	"github.com/spf13/cobra":              "appliance/cli",
	"github.com/spf13/pflag":              "appliance/cli",
	"github.com/klauspost/compress":       "migrate/link",
	"github.com/DataDog/zstd":             "migrate/link", // libzstd, where there is cgo: twice as fast on guest RAM
	"github.com/gopacket/gopacket":        "iec61850/ether",
	"github.com/bougou/go-ipmi":           "watchdog/fence",
	"github.com/stmcginnis/gofish":        "watchdog/fence",
	"github.com/mdlayher/ethtool":         "watchdog/fence", // Wake-on-LAN of a port
	"golang.org/x/term":                   "appliance/cli/terminal",
	"golang.org/x/net":                    "appliance/support/doctor", // ICMP echo
	"github.com/prometheus/procfs":        "watchdog/sensors",
	"github.com/jsimonetti/rtnetlink":     "appliance/host/bridge",
	"github.com/mdlayher/genetlink":       "watchdog/sensors",      // PRP's nodes
	"github.com/mdlayher/netlink":         "appliance/host/bridge", // rtnetlink's socket, for its events
	"github.com/google/nftables":          "appliance/host/bridge",
	"github.com/diskfs/go-diskfs":         "image/disk", // GPT
	"github.com/foxboron/go-uefi":         "image",      // Secure Boot signatures: made in build, checked in secureboot
	"github.com/CycloneDX/cyclonedx-go":   "image/build",
	"filippo.io/age":                      "appliance/storage/backup",
	"github.com/pkg/sftp":                 "appliance/storage/backup",
	"golang.org/x/crypto":                 "appliance/storage/backup",          // SSH
	"github.com/getkin/kin-openapi":       "appliance/api/openapi/conformance", // only tests use this package
	"github.com/leodido/go-syslog/v4":     "appliance/testbed/station",
	"github.com/gosnmp/gosnmp":            "appliance/frontend/snmp",
	"github.com/prometheus/client_golang": "appliance/frontend/metrics",
	"github.com/coder/websocket":          "appliance/frontend/web",
	"github.com/yuin/goldmark":            "appliance/frontend/web/manual",
	"github.com/chromedp":                 "appliance/testbed/station",
	"github.com/google/go-tpm":            "image/tpm",
}

// matches reports whether the package path matches any of the patterns.
func matches(path string, patterns ...string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		if exact, ok := strings.CutSuffix(pattern, "."); ok {
			return path == exact
		}
		if parent, ok := strings.CutSuffix(pattern, "*"); ok {
			return strings.HasPrefix(path, parent)
		}
		return path == pattern || strings.HasPrefix(path, pattern+"/")
	})
}

// layerOf returns the innermost folder of layers that contains the package, or "" outside appliance.
func layerOf(path string) string {
	rest, ok := strings.CutPrefix(path, "appliance/")
	if !ok {
		return ""
	}
	for layers[rest] == nil && strings.Contains(rest, "/") {
		rest = filepath.Dir(rest)
	}
	return rest
}

// checkImport returns an error if the package in dir must not import importPath.
func checkImport(dir, importPath string) error {
	path, internal := strings.CutPrefix(importPath, "bumpless/")
	part, _, _ := strings.Cut(dir, "/")
	if internal && slices.Contains(parts, part) && !matches(path, part) {
		return errors.New("only appliance may import another top-level folder")
	}
	if from, to := layerOf(dir), layerOf(path); from != "" && to != "" && from != to && !matches(to, layers[from]...) {
		return fmt.Errorf("appliance/%s may import only these folders of appliance: %v", from, layers[from])
	}
	for _, r := range rules {
		if matches(dir, r.from...) && !matches(dir, r.except...) && matches(path, r.deny...) {
			return errors.New(r.reason)
		}
	}
	domain, _, _ := strings.Cut(importPath, "/")
	if !strings.Contains(domain, ".") || matches(path, "golang.org/x/sys") {
		return nil
	}
	for module, owner := range moduleOwners {
		if matches(path, module) && matches(dir, owner) {
			return nil
		}
	}
	return errors.New("only the folder listed in moduleOwners may import a third-party module")
}

// packages returns all packages of the module by directory.
func packages(t *testing.T) map[string]*build.Package {
	t.Helper()
	all := map[string]*build.Package{}
	err := filepath.WalkDir(".", func(dir string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		if dir != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "out" || d.Name() == "testdata") {
			return fs.SkipDir
		}
		p, err := build.ImportDir(dir, 0)
		if _, empty := err.(*build.NoGoError); empty {
			return nil
		}
		all[dir] = p
		return err
	})
	if err != nil || len(all) == 0 {
		t.Fatalf("found %d packages: %v", len(all), err)
	}
	return all
}

func TestImportsFollowTheRules(t *testing.T) {
	all := packages(t)
	for _, dir := range slices.Sorted(maps.Keys(all)) {
		if layer := layerOf(dir); layer != "" && layers[layer] == nil {
			t.Errorf("%s is not listed in layers", dir)
		}
		for _, path := range all[dir].Imports {
			if err := checkImport(dir, path); err != nil {
				t.Errorf("%s imports %s: %v", dir, path, err)
			}
		}
	}
}

// The boundaries below are design decisions. This test fails if an edit of the tables removes one.
func TestRulesRejectForbiddenImports(t *testing.T) {
	for _, c := range []struct{ name, dir, path string }{
		{"the daemon does not import the command line", "appliance/daemon", "bumpless/appliance/cli/console"},
		{"the command line does not import the daemon", "appliance/cli/commands", "bumpless/appliance/daemon/control"},
		{"vm does not import the QEMU driver", "appliance/vm", "bumpless/appliance/vm/qemu"},
		{"vm does not import the Xen driver", "appliance/vm", "bumpless/appliance/vm/xen"},
		{"the Xen driver does not import the QEMU driver", "appliance/vm/xen", "bumpless/appliance/vm/qemu"},
		{"moves use no driver", "appliance/daemon/guests/moves", "bumpless/appliance/vm/qemu"},
		{"config stays below vm", "appliance/config", "bumpless/appliance/vm"},
		{"API types do not import the transport", "appliance/api", "net/http"},
		{"the serial console has no file commands", "appliance/cli/console", "bumpless/appliance/cli"},
		{"parts do not import each other", "ha/raftlog", "bumpless/migrate/link"},
		{"parts do not import appliance", "migrate/move", "bumpless/appliance/config"},
		{"pure packages do no I/O", "ha/agent", "os/exec"},
		{"a module has one owner", "appliance/daemon", "github.com/hashicorp/raft"},
		{"a new module needs an owner", "appliance/daemon", "example.org/module"},
	} {
		if checkImport(c.dir, c.path) == nil {
			t.Errorf("%s: checkImport(%q, %q) = nil; want an error", c.name, c.dir, c.path)
		}
	}
}

// A rule that names a moved or deleted package would check nothing.
func TestRulesNameExistingPackages(t *testing.T) {
	dirs := slices.Collect(maps.Keys(packages(t)))
	for _, r := range rules {
		for _, pattern := range slices.Concat(r.from, r.except, r.deny) {
			top, _, _ := strings.Cut(pattern, "/")
			internal := top == "appliance" || slices.Contains(parts, top)
			if internal && !slices.ContainsFunc(dirs, func(dir string) bool { return matches(dir, pattern) }) {
				t.Errorf("no package matches %q", pattern)
			}
		}
	}
}

func TestDocFilesContainNoCode(t *testing.T) {
	for dir, p := range packages(t) {
		if !slices.Contains(p.GoFiles, "doc.go") {
			continue
		}
		path := filepath.Join(dir, "doc.go")
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Error(err)
		} else if len(f.Decls) > 0 {
			t.Errorf("%s contains declarations; move them to a file that is named after them", path)
		}
	}
}
