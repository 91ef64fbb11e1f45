package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/terminal"
	"bumpless/appliance/config"
	"bumpless/appliance/identity/login"
	"bumpless/appliance/identity/pki"
	"bumpless/migrate/link"
)

// target holds the global flags that select the daemon to connect to.
type target struct {
	program Program
	ctx     context.Context // context of the current command

	socket, site, hostFile, host string
	cert, key, ca                string
	profileFlag                  string

	loggedIn *login.Profile // see profile
	conn     *login.Conn    // to the site of loggedIn
}

func (t *target) addFlags(root *cobra.Command) error {
	f := root.PersistentFlags()
	f.StringVar(&t.socket, "socket", "", "connect to the daemon at this unix socket `path`")
	f.StringVar(&t.site, "site", "",
		"a site `file`, on a machine that is not a host of the site; default $BUMPLESS_SITE")
	f.StringVar(&t.hostFile, "host-file", "",
		"this host's local `file`; default $BUMPLESS_HOST_FILE, then "+config.DefaultHostFile)
	f.StringVar(&t.host, "host", "",
		"connect to the host with this `name` by mutual TLS; default: the local daemon's socket")
	f.StringVar(&t.cert, "cert", "", "your certificate `file`")
	f.StringVar(&t.key, "key", "", "your private key `file`; default: the --cert path with the extension .key")
	f.StringVar(&t.ca, "ca", "", "the site's CA certificate `file`; default ca.crt in the site's pki_dir")
	f.StringVar(&t.profileFlag, "profile", "",
		"use your login at this `site`; default $BUMPLESS_PROFILE, then the site of the last login")
	return root.RegisterFlagCompletionFunc("host", t.hosts)
}

// sitePath returns the site file that the user has named, or "".
func (t *target) sitePath() string { return cmp.Or(t.site, os.Getenv("BUMPLESS_SITE")) }

func (t *target) hostFilePath() string {
	return cmp.Or(t.hostFile, os.Getenv("BUMPLESS_HOST_FILE"), config.DefaultHostFile)
}

// source names the origin of what load and local return, for messages.
func (t *target) source() string {
	if t.loggedIn != nil {
		return "the site " + t.loggedIn.Site
	}
	return cmp.Or(t.sitePath(), "this host's saved configuration")
}

// load returns the site's configuration without asking a daemon: from the site file if the user has
// named one, otherwise as this host has saved it. Only after a login does it ask the site.
func (t *target) load() (config.Site, error) {
	if p, err := t.profile(); err != nil {
		return config.Site{}, err
	} else if p != nil {
		ctx, cancel := context.WithTimeout(t.ctx, commands.CallTimeout)
		defer cancel()
		c, err := api.GetConfig.Call(ctx, t.connection(p), api.Nothing{})
		if err != nil {
			return config.Site{}, err
		}
		return config.Parse(t.source(), []byte(c.Text))
	}
	return terminal.Interruptible(t.ctx, func() (config.Site, error) {
		if t.sitePath() != "" {
			return config.Load(t.sitePath())
		}
		local, _, err := config.LoadLocal(t.hostFilePath()) // the daemon raises an alarm for a broken file
		if err != nil {
			return config.Site{}, err
		}
		saved, err := local.Saved()
		return saved.Site, err
	})
}

// local returns the directories and addresses of the site. Unlike load, it needs no saved configuration,
// which only root can read.
func (t *target) local() (config.Local, error) {
	if p, err := t.profile(); err != nil {
		return config.Local{}, err
	} else if p != nil {
		return p.Local(), nil
	}
	if site, err := t.load(); err == nil || t.sitePath() != "" {
		return site.Local(), err
	}
	return terminal.Interruptible(t.ctx, func() (config.Local, error) {
		local, _, err := config.LoadLocal(t.hostFilePath())
		return local, err
	})
}

// open returns a client for the selected daemon: at --socket, at --host by TLS, or else at this host's own socket.
func (t *target) open() (api.Conn, error) {
	if t.socket != "" && t.host != "" {
		return nil, commands.Misuse("pass --socket or --host, not both")
	}
	if t.cert != "" && t.host == "" { // the request would run with root's rights, and be audited in root's name
		return nil, commands.Misuse("--cert needs --host NAME: the local socket takes no certificate, and acts as root")
	}
	if t.socket != "" {
		return rpc.NewLocalClient(t.socket), nil
	}
	local, err := t.local()
	if errors.Is(err, fs.ErrNotExist) && t.sitePath() == "" {
		return nil, fmt.Errorf("%w; on a laptop, run `bumpless user login HOST`", err)
	} else if err != nil {
		return nil, err
	}
	if t.host == "" && t.loggedIn != nil {
		return t.connection(t.loggedIn), nil
	}
	if t.host == "" {
		return rpc.NewLocalClient(local.Socket()), nil
	}
	return t.at(t.host)
}

// connection returns the connection to the site of a login. All requests of a command share it.
func (t *target) connection(p *login.Profile) api.Conn {
	if t.conn == nil {
		t.conn = connect(p, "")
	}
	return t.conn
}

// hasDaemon reports whether the user has selected a daemon, or this machine has the socket of one.
func (t *target) hasDaemon() bool {
	if t.socket != "" || t.remote() {
		return true
	}
	local, err := t.local()
	if err == nil {
		_, err = os.Stat(local.Socket())
	}
	return !errors.Is(err, fs.ErrNotExist)
}

// caFile returns the path of the CA's certificate, or "" if neither a flag nor a site names one.
func (t *target) caFile() string {
	if t.ca != "" {
		return t.ca
	}
	if local, err := t.local(); err == nil {
		return local.PKIDir + "/ca.crt"
	}
	return ""
}

// at returns a TLS client for the named host.
func (t *target) at(host string) (api.Conn, error) {
	site, err := t.local()
	if err != nil {
		return nil, err
	}
	h, ok := site.Peer(host)
	if !ok {
		return nil, commands.Misuse("no host %q in %s, there are %s", host, t.source(),
			strings.Join(peerNames(site), ", "))
	}
	if t.loggedIn != nil {
		return connect(t.loggedIn, host), nil
	}
	if t.cert == "" {
		return nil, commands.Misuse("host %s needs your certificate: run `bumpless user login HOST`, or pass "+
			"--cert FILE (`bumpless pki issue` creates one)", h.Name)
	}
	if strings.HasSuffix(t.cert, ".key") {
		return nil, commands.Misuse("--cert %s: pass the .crt file; its key is read from the same folder, "+
			"or from --key", t.cert)
	}
	files := link.Files{
		Cert: t.cert,
		Key:  t.keyFile(),
		CA:   cmp.Or(t.ca, site.PKIDir+"/ca.crt"),
	}
	tlsConfig, err := terminal.Interruptible(t.ctx, files.Load)
	if missing := (*fs.PathError)(nil); t.ca == "" && errors.As(err, &missing) && missing.Path == files.CA {
		return nil, fmt.Errorf("%w; pass the site's ca.crt with --ca FILE", err)
	}
	if err != nil {
		return nil, err
	}
	// Each duplicate of a request costs a TLS handshake, and a laptop may be behind a slow link.
	client := rpc.NewClient(h.Name, h.Addresses, h.APIPort, tlsConfig).WithHedge(time.Second)
	return client.WithFiles(files.Cert, files.CA), nil
}

// hosts returns the shell completions for --host.
func (t *target) hosts(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	site, err := t.local()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return peerNames(site), cobra.ShellCompDirectiveNoFileComp
}

func peerNames(site config.Local) (list []string) {
	for _, h := range site.Peers {
		list = append(list, h.Name)
	}
	return list
}

// role returns the role in the user's certificate or login, or "" if there is none. open reports any error.
func (t *target) role() string {
	var own tls.Certificate
	if p, _ := t.profile(); p != nil {
		own, _ = p.Certificate()
	} else if t.cert != "" {
		own, _ = terminal.Interruptible(t.ctx, func() (tls.Certificate, error) {
			return tls.LoadX509KeyPair(t.cert, t.keyFile())
		})
	}
	if own.Leaf == nil {
		return ""
	}
	return pki.RoleOf(own.Leaf)
}

func (t *target) keyFile() string { return cmp.Or(t.key, strings.TrimSuffix(t.cert, ".crt")+".key") }
