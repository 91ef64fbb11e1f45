package cli

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/terminal"
	"bumpless/appliance/config"
	"bumpless/appliance/pki"
)

func (p Program) pkiCommand(v *localCommands, t *target) *cobra.Command {
	made := func(dir, name string) error {
		file := dir + "/" + name + ".crt"
		return v.Answer("pki", "certificate", file, func() { v.Screen.Printf("made %s and its key\n", file) })
	}
	c := &cobra.Command{
		Use:   "pki",
		Short: "manage the site's certificates; a command with DIR uses an offline CA",
		Args:  cobra.ArbitraryArgs,
		RunE:  v.Family,
	}
	c.AddCommand(
		&cobra.Command{
			Use:   "init DIR SITE",
			Short: "create an offline CA; keep its key in a safe",
			Args:  between(2, 2),
			RunE: func(_ *cobra.Command, args []string) error {
				if _, err := pki.Init(args[0], args[1]); err != nil {
					return err
				}
				return made(args[0], "ca")
			},
		},
		&cobra.Command{
			Use:   "host DIR NAME [IP..]",
			Short: "create a host's certificate",
			Args:  between(2, 18),
			RunE: func(_ *cobra.Command, args []string) error {
				addresses, err := parseIPs(args[2:])
				if err != nil {
					return err
				}
				a, err := pki.Open(args[0])
				if err != nil {
					return err
				}
				if err := a.Host(args[1], addresses...); err != nil {
					return err
				}
				return made(args[0], args[1])
			},
		},
		&cobra.Command{
			Use:   "log-receiver DIR NAME IP..",
			Short: "create the certificate of a syslog server; it gives no access to the site",
			Args:  between(3, 18),
			RunE: func(_ *cobra.Command, args []string) error {
				addresses, err := parseIPs(args[2:])
				if err != nil {
					return err
				}
				a, err := pki.Open(args[0])
				if err != nil {
					return err
				}
				if err := a.LogReceiver(args[1], addresses...); err != nil {
					return err
				}
				return made(args[0], args[1])
			},
		},
		&cobra.Command{
			Use:   "sign DIR FILE",
			Short: "sign the certificate request that an appliance printed at its console",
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
				return v.Answer("pki", "certificate", file, func() { v.Screen.Printf("made %s\n", file) })
			},
		},
		&cobra.Command{
			Use:   "pair DIR HERE THERE",
			Short: "create a CA and certificates for two relays; HERE and THERE are names or addresses",
			Args:  between(3, 3),
			RunE: func(_ *cobra.Command, args []string) error {
				files, err := pki.Pair(args[0], [2]string(args[1:]))
				if err != nil {
					return err
				}
				for _, file := range files {
					err = errors.Join(err, made(args[0], strings.TrimSuffix(filepath.Base(file), ".crt")))
				}
				return err
			},
		},
		&cobra.Command{
			Use:   "renew-relay DIR HOST",
			Short: "create a new certificate and key for a relay, and revoke its old certificates",
			Args:  between(2, 2),
			RunE: func(_ *cobra.Command, args []string) error {
				a, err := pki.Open(args[0])
				if err != nil {
					return err
				}
				list, err := a.ReplaceRelay(args[1])
				if err != nil {
					return err
				}
				return errors.Join(made(args[0], strings.ReplaceAll(args[1], ":", ".")), v.revocations(list))
			},
		},
		&cobra.Command{
			Use:   "operator DIR NAME ROLE",
			Short: "create a user's certificate; ROLE is one of " + strings.Join(pki.Roles, ", "),
			Args:  between(3, 3),
			RunE: func(_ *cobra.Command, args []string) error {
				a, err := pki.Open(args[0])
				if err != nil {
					return err
				}
				if err := a.Operator(args[1], args[2]); err != nil {
					return err
				}
				return made(args[0], args[1])
			},
		},
		v.issueCommand(),
		p.passwordCommand(v),
		v.revokeCommand(t),
		v.revocationsCommand())
	return c
}

func (v *localCommands) issueCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "issue NAME ROLE",
		Short: "get a certificate for a program from the servers' CA; it writes NAME.crt, NAME.key and NAME-ca.crt",
		Args:  between(2, 2),
		RunE: func(c *cobra.Command, args []string) error {
			name := args[0]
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
				return v.Answer("pki", "certificate", name+".crt", func() {
					v.Screen.Printf("made %s.crt and its key\n", name)
				})
			})
		},
	}
}

func (p Program) passwordCommand(v *localCommands) *cobra.Command {
	return &cobra.Command{
		Use:   "password NAME ROLE",
		Short: "ask for a password, and print a user entry for the web page and the serial consoles",
		Args:  between(2, 2),
		RunE: func(c *cobra.Command, args []string) error {
			name, role := args[0], args[1]
			if err := config.HostName(name); err != nil { // user names follow the rules for host names
				return commands.Misuse("pki password: name %v", err)
			}
			if !slices.Contains(pki.Roles, role) {
				return commands.Misuse("pki password: %.60q is not a role, want one of %s", role,
					strings.Join(pki.Roles, ", "))
			}
			password, err := terminal.Password(c.Context(), p.In, p.Err)
			if err != nil {
				return err
			}
			hash, err := config.HashPassword(password)
			if err != nil {
				return err
			}
			person := map[string]string{"name": name, "role": role, "password": hash}
			return v.Answer("pki", "person", person, func() {
				v.Screen.Printf("users:\n  - name: %s\n    role: %s\n    password: %s\n", name, role, hash)
			})
		},
	}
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
	return v.Answer("pki", "revocations", file, func() {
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
