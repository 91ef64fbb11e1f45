package ceph

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"bumpless/appliance/testbed"
)

const (
	// Pool is the Ceph pool for the guests' disks. User has access to it.
	Pool = "guests"
	User = "bumpless"

	monitorHost = 250 // the monitor's host number in LAN A
	etc         = "/etc/ceph"
)

// Cluster is a Ceph cluster with one monitor and one OSD.
type Cluster struct {
	dir     string
	daemons []*exec.Cmd
}

// Prepare writes the configuration of a Ceph cluster to dir. Hosts that boot afterwards see it in /etc/ceph.
// Call testbed.Enter first.
func Prepare(dir string) (*Cluster, error) {
	for _, program := range []string{"ceph-mon", "ceph-osd", "ceph-authtool", "rbd"} {
		if _, err := exec.LookPath(program); err != nil {
			return nil, fmt.Errorf("%w: `make test-long ONLY=ceph` installs it", err)
		}
	}
	c := &Cluster{dir: dir}
	for _, name := range []string{"etc", "mon", "osd"} {
		if err := os.MkdirAll(filepath.Join(dir, name), 0o755); err != nil {
			return nil, fmt.Errorf("prepare a Ceph cluster: %w", err)
		}
	}
	address := testbed.Address(monitorHost, testbed.LANA)
	err := errors.Join(
		os.WriteFile(c.conf(), []byte(strings.NewReplacer("DIR", dir, "ADDRESS", address).Replace(daemonsConf)), 0o644),
		os.WriteFile(filepath.Join(dir, "etc/ceph.conf"), []byte("[global]\nmon_host = "+address+"\n"), 0o644),
		unix.Mount(filepath.Join(dir, "etc"), etc, "", unix.MS_BIND, ""))
	if err != nil {
		return nil, fmt.Errorf("prepare a Ceph cluster: %w", err)
	}
	return c, nil
}

// daemonsConf configures Ceph for a single OSD without replication.
const daemonsConf = `[global]
fsid = 5b0c1f1e-6f5e-4f0c-9d33-0d4b1a4f7a11
mon_host = ADDRESS
public_addr = ADDRESS
run_dir = DIR
keyring = DIR/keyring
mon_data = DIR/mon
osd_data = DIR/osd
log_file = DIR/$name.log
osd_pool_default_size = 1
osd_pool_default_min_size = 1
osd_pool_default_pg_num = 8
osd_crush_chooseleaf_type = 0
mon_allow_pool_size_one = true
osd_objectstore = memstore
memstore_device_bytes = 268435456
osd_client_watch_timeout = 15
`

func (c *Cluster) conf() string { return filepath.Join(c.dir, "ceph.conf") }

// Start starts the Ceph daemons and creates the images (name to size in MiB) in Pool. LAN A must already exist.
func (c *Cluster) Start(ctx context.Context, images map[string]int) error {
	const osdID = "5b0c1f1e-6f5e-4f0c-9d33-0d4b1a4f7a12"
	keyring := filepath.Join(c.dir, "keyring")
	key := func(name, mon, osd string) []string {
		return []string{"ceph-authtool", "--create-keyring", keyring + "." + name, "--gen-key", "-n", name,
			"--cap", "mon", mon, "--cap", "osd", osd}
	}
	steps := [][]string{
		{"ip", "addr", "add", testbed.Address(monitorHost, testbed.LANA) + "/24", "dev", testbed.LANA},
		key("client.admin", "allow *", "allow *"),
		key("mon.", "allow *", "allow *"),
		key("osd.0", "allow profile osd", "allow *"),
		{"sh", "-c", "cat " + keyring + ".* >" + keyring},
		{"ceph-mon", "-i", "a", "--mkfs", "--keyring", keyring},
		{"&", "ceph-mon", "-i", "a", "-f"},
		{"ceph", "osd", "new", osdID},
		{"ceph-osd", "-i", "0", "--mkfs", "--osd-uuid", osdID, "--no-mon-config"},
		{"&", "ceph-osd", "-i", "0", "-f", "--no-mon-config"},
		{"ceph", "osd", "pool", "create", Pool},
		{"ceph", "auth", "get-or-create", "client." + User, "mon", "profile rbd", "osd", "profile rbd pool=" + Pool,
			"-o", etc + "/ceph.client." + User + ".keyring"},
	}
	for name, mib := range images {
		steps = append(steps, []string{"rbd", "create", Pool + "/" + name, "--size", fmt.Sprint(mib)})
	}
	for _, words := range steps {
		if err := c.do(ctx, words); err != nil {
			return errors.Join(fmt.Errorf("start a Ceph cluster: %w", err), c.Close())
		}
	}
	return nil
}

// do runs one setup command. If the first word is "&", it starts the command in the background.
func (c *Cluster) do(ctx context.Context, words []string) error {
	environment := append(os.Environ(), "CEPH_CONF="+c.conf())
	if words[0] == "&" {
		daemon := exec.Command(words[1], words[2:]...)
		daemon.Env = environment
		if err := daemon.Start(); err != nil {
			return err
		}
		c.daemons = append(c.daemons, daemon)
		return nil
	}
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Env = environment
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(words, " "), err, out)
	}
	return nil
}

// Close kills the Ceph daemons and unmounts the test's /etc/ceph.
func (c *Cluster) Close() error {
	for _, d := range c.daemons {
		_ = d.Process.Kill() // the daemon may already have exited
		_ = d.Wait()
	}
	c.daemons = nil
	return unix.Unmount(etc, 0)
}
