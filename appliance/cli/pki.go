package cli

import (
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

func (p Program) pkiCommand(v *verbs, t *target) *cobra.Command {
	made := func(dir, name string) error {
		file := dir + "/" + name + ".crt"
		return v.Answer("pki", "certificate", file, func() { v.Screen.Printf("made %s and its key\n", file) })
	}
	c := &cobra.Command{Use: "pki", Short: "make the site's certificates", Args: cobra.ArbitraryArgs, RunE: v.Family}
	c.AddCommand(
		&cobra.Command{Use: "init DIR SITE", Short: "make the site's authority; its key belongs in a safe", Args: between(2, 2),
			RunE: func(_ *cobra.Command, args []string) error {
				if _, err := pki.Init(args[0], args[1]); err != nil {
					return err
				}
				return made(args[0], "ca")
			}},
		&cobra.Command{Use: "host DIR NAME [IP..]", Short: "make a host's certificate", Args: between(2, 18),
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
			}},
		&cobra.Command{Use: "sign DIR FILE", Short: "make the certificate that an appliance requested at its console", Args: between(2, 2),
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
			}},
		&cobra.Command{Use: "pair DIR HERE THERE", Short: "make an authority and the certificates of two relays; HERE and THERE are names or addresses", Args: between(3, 3),
			RunE: func(_ *cobra.Command, args []string) error {
				files, err := pki.Pair(args[0], [2]string(args[1:]))
				if err != nil {
					return err
				}
				for _, file := range files {
					err = errors.Join(err, made(args[0], strings.TrimSuffix(filepath.Base(file), ".crt")))
				}
				return err
			}},
		&cobra.Command{Use: "renew DIR HOST", Short: "make a relay's certificate and key anew, and revoke those that it has", Args: between(2, 2),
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
			}},
		&cobra.Command{Use: "operator DIR NAME ROLE", Short: "make a person's certificate; ROLE is one of " + strings.Join(pki.Roles, ", "), Args: between(3, 3),
			RunE: func(_ *cobra.Command, args []string) error {
				a, err := pki.Open(args[0])
				if err != nil {
					return err
				}
				if err := a.Operator(args[1], args[2]); err != nil {
					return err
				}
				return made(args[0], args[1])
			}},
		p.passwordCommand(v),
		v.revokeCommand(t))
	return c
}

func (p Program) passwordCommand(v *verbs) *cobra.Command {
	return &cobra.Command{Use: "password NAME ROLE", Short: "make a person's entry in the site file, who logs in at serial consoles; asks for the password", Args: between(2, 2),
		RunE: func(c *cobra.Command, args []string) error {
			name, role := args[0], args[1]
			if err := config.HostName(name); err != nil { // the same rule
				return commands.Misuse("pki password: name %v", err)
			}
			if !slices.Contains(pki.Roles, role) {
				return commands.Misuse("pki password: %.60q is no role, want one of %s", role, strings.Join(pki.Roles, ", "))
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
		}}
}

func between(low, high int) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) < low || len(args) > high {
			return commands.Misuse("say `%s`, got %d arguments", c.Parent().CommandPath()+" "+c.Use, len(args))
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

// revokeCommand extends the serial console's command by arguments that are read from files.
func (v *verbs) revokeCommand(t *target) *cobra.Command {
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
	c.Flags().StringVar(&relays, "relays", "", "it is a relay's, whose authority is in this `folder`: only write the list there that relays read")
	return c
}

// revokeRelay by its name in the authority's folder, or by a certificate's file.
func (v *verbs) revokeRelay(dir, what string) error {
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

// revocations says what is to be done with the list.
func (v *verbs) revocations(file string) error {
	return v.Answer("pki", "revocations", file, func() {
		v.Screen.Printf("made %s: copy it beside ca.crt of the other relay, which reads it within seconds\n", file)
	})
}

// serialNumber as `openssl x509 -serial` prints it, with or without colons.
var serialNumber = regexp.MustCompile(`^[0-9a-fA-F]{2}(:?[0-9a-fA-F]{2}){3,19}$`)

// revocation finds the certificate: a file, NAME.crt in the site's pki_dir, or a serial
// number.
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
	return api.RevokeRequest{}, commands.Misuse("no certificate %s here (looked for %s), and it is no serial number: name its .crt file, where the site's authority is kept, or say what `openssl x509 -noout -serial` prints",
		what, strings.Join(files, ", "))
}
