package cli

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/config"
	"bumpless/appliance/identity/pki"
)

// pkiCommand returns the `pki` commands that need files.
func (v *localCommands) pkiCommand(t *target) *cobra.Command {
	return commands.Under("pki", v.issueCommand(), v.revokeCommand(t), &cobra.Command{
		Use:   "init DIR NAME",
		Short: "create an offline CA for a site or for a pair of relays; keep its key in a safe",
		Args:  between(2, 2),
		RunE: func(_ *cobra.Command, args []string) error {
			if _, err := pki.Init(args[0], args[1]); err != nil {
				return err
			}
			return v.made(filepath.Join(args[0], "ca.crt"))
		},
	}, &cobra.Command{
		Use:   "sign DIR FILE",
		Short: "sign a host's certificate request with the offline CA in DIR",
		Args:  between(2, 2),
		RunE: func(_ *cobra.Command, args []string) error {
			request, err := os.ReadFile(args[1])
			if err != nil {
				return err
			}
			a, err := pki.Open(args[0])
			if err != nil {
				return err
			}
			file, err := a.Sign(request)
			if err != nil {
				return err
			}
			return v.Answer("certificate", file, func() { v.Screen.Printf("made %s\n", file) })
		},
	})
}

// made prints the path of a new certificate, which has its key beside it.
func (v *localCommands) made(file string) error {
	return v.Answer("certificate", file, func() { v.Screen.Printf("made %s and its key\n", file) })
}

// issueOffline issues a certificate and its key from the offline CA in dir.
func (v *localCommands) issueOffline(dir, name, role string, addresses []string) error {
	ips, err := parseIPs(addresses)
	if err != nil {
		return err
	}
	a, err := pki.Open(dir)
	if err != nil {
		return err
	}
	file, err := a.Issue(name, role, ips)
	if err != nil {
		return err
	}
	return v.made(file)
}

func (v *localCommands) issueCommand() *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use:   "issue NAME ROLE [IP..]",
		Short: "create a certificate and its key, such as for a program",
		Long: "The servers' CA issues a user's role, and writes NAME.crt, NAME.key and NAME-ca.crt.\n" +
			"An offline CA writes into its folder. It also issues HOST for a renewal, LOG for a syslog server\n" +
			"with the addresses IP, and RELAY for the relay whose address is NAME.",
		Args: between(2, 18),
		RunE: func(c *cobra.Command, args []string) error {
			name := args[0]
			if dir != "" {
				return v.issueOffline(dir, name, args[1], args[2:])
			}
			if len(args) > 2 {
				return commands.Misuse("pki issue: only an offline CA (--ca-dir) certifies addresses")
			}
			if err := config.HostName(name); err != nil { // user names follow the rules for host names
				return commands.Misuse("pki issue: name %v", err)
			}
			if _, err := os.Lstat(name + ".key"); err == nil {
				return commands.Misuse("pki issue: %s.key exists and is not replaced: remove it first", name)
			}
			key, request, err := pki.NewRequest()
			if err != nil {
				return err
			}
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				r := api.IssueRequest{Name: name, Role: args[1], Request: string(request)}
				got, err := api.IssueCertificate.Call(ctx, b, r)
				if err != nil {
					return err
				}
				if err := errors.Join(os.WriteFile(name+"-ca.crt", []byte(got.CAs), 0o644),
					os.WriteFile(name+".crt", []byte(got.Certificate), 0o644),
					os.WriteFile(name+".key", key, 0o600)); err != nil {
					return err
				}
				return v.made(name + ".crt")
			})
		},
	}
	c.Flags().StringVar(&dir, "ca-dir", "", "the `folder` of an offline CA; default: the servers' CA")
	return c
}

func between(low, high int) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) < low || len(args) > high {
			return commands.Misuse("usage: `%s`; got %s", c.Parent().CommandPath()+" "+c.Use,
				api.Count(len(args), "argument"))
		}
		return nil
	}
}

func parseIPs(words []string) (list []net.IP, err error) {
	for _, w := range words {
		ip := net.ParseIP(w)
		if ip == nil {
			return nil, commands.Misuse("%q is not an IP address", w)
		}
		list = append(list, ip)
	}
	return list, nil
}

// revokeCommand returns `pki revoke`. Unlike the serial console's version, it also accepts a name or a certificate
// file.
func (v *localCommands) revokeCommand(t *target) *cobra.Command {
	var relays string
	c := v.RevokeCommand("NAME|FILE|SERIAL", t.revocation)
	revoke := c.RunE
	c.Args = between(1, 1)
	c.RunE = func(c *cobra.Command, args []string) error {
		if relays != "" {
			return v.revokeRelay(relays, args[0])
		}
		return revoke(c, args)
	}
	c.Flags().StringVar(&relays, "relays", "",
		"revoke a relay's certificate: only update the revocation list in this CA `folder`")
	return c
}

// revokeRelay revokes a relay's certificate. what is a certificate file, or a name in the CA folder dir.
func (v *localCommands) revokeRelay(dir, what string) error {
	a, err := pki.Open(dir)
	if err != nil {
		return err
	}
	file := filepath.Join(dir, strings.ReplaceAll(what, ":", ".")+".crt")
	if _, err := os.Stat(what); err == nil {
		file = what
	}
	certificate, err := pki.Load(file)
	if err != nil {
		return err
	}
	list, err := a.Revoke(certificate)
	if err != nil {
		return err
	}
	return v.revocations(list)
}

// revocations prints the path of the new revocation list and where to install it.
func (v *localCommands) revocations(file string) error {
	return v.Answer("revocations", file, func() {
		v.Screen.Printf("made %s: copy it beside ca.crt of the other relay, which reads it within seconds\n", file)
	})
}

// serialNumber matches a serial number as `openssl x509 -serial` prints it, with or without colons.
var serialNumber = regexp.MustCompile(`^[0-9a-fA-F]{2}(:?[0-9a-fA-F]{2}){3,19}$`)

// revocation returns the request that revokes what, which is a certificate file, the NAME of NAME.crt in the site's
// pki_dir, or a serial number.
func (t *target) revocation(what string) (api.RevokeRequest, error) {
	files := []string{what}
	if site, err := t.local(); err == nil && !strings.ContainsRune(what, filepath.Separator) {
		files = append(files, filepath.Join(site.PKIDir, what+".crt"))
	}
	for _, file := range files {
		if info, err := os.Stat(file); err != nil || info.IsDir() {
			continue
		}
		serial, err := pki.SerialOf(file)
		if err != nil {
			return api.RevokeRequest{}, err
		}
		name, err := pki.NameOf(file)
		return api.RevokeRequest{Serial: serial, Name: name}, err
	}
	if serialNumber.MatchString(what) {
		return api.RevokeRequest{Serial: what}, nil
	}
	return api.RevokeRequest{}, commands.Misuse("no certificate %s here (tried %s), and it is not a serial number: "+
		"pass its .crt file from the CA's folder, or the output of `openssl x509 -noout -serial`",
		what, strings.Join(files, ", "))
}
