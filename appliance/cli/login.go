package cli

import (
	"cmp"
	"context"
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
	"bumpless/appliance/identity/enrolment"
	"bumpless/appliance/identity/login"
	"bumpless/appliance/identity/pki"
)

// loginFlags are the answers to the questions of `bumpless user login`.
type loginFlags struct {
	user, passwordFile, fingerprint string
	yes                             bool
}

func (p Program) loginCommand(v *localCommands, t *target) *cobra.Command {
	var f loginFlags
	c := &cobra.Command{
		Use:   "login [HOST]",
		Short: "log in at a site, so that later commands need no flags",
		Long: "HOST is the address or DNS name of a server; the default is the server of your last login.\n" +
			"The site becomes the current site. --profile selects another site for one command.",
		Args: commands.AtMost("HOST"),
		RunE: func(c *cobra.Command, args []string) error {
			folder, err := login.UserFolder()
			if err != nil {
				return err
			}
			if len(args) == 0 {
				last, err := folder.Load(cmp.Or(t.profileName(), folder.Current()))
				if err != nil {
					return commands.Misuse("user login: HOST is missing; pass the address of a server")
				}
				own, _ := last.Certificate() // Load has checked it
				args, f.user = []string{last.Address}, cmp.Or(f.user, own.Leaf.Subject.CommonName)
			}
			profile, err := p.logIn(c.Context(), folder, args[0], f)
			if err != nil {
				return err
			}
			own, _ := profile.Certificate() // LogIn has checked it
			name, role := own.Leaf.Subject.CommonName, pki.RoleOf(own.Leaf)
			return v.Answer("login", map[string]string{"site": profile.Site, "name": name, "role": role}, func() {
				v.Screen.Printf("logged in at the site %s as %s (%s)\n", profile.Site, name, role)
			})
		},
	}
	c.Flags().StringVar(&f.user, "user", "", "your account's `name`")
	c.Flags().StringVar(&f.passwordFile, "password-file", "", passwordFileUsage)
	c.Flags().StringVar(&f.fingerprint, "fingerprint", "",
		"the `fingerprint` of the site's CA, as `bumpless pki status` prints it on a host")
	c.Flags().BoolVar(&f.yes, "yes", false, "at the first login, accept the CA without comparing its fingerprint")
	return c
}

func (p Program) logIn(ctx context.Context, folder login.Folder, address string, f loginFlags) (*login.Profile, error) {
	greeting, err := login.Greet(ctx, enrolment.Dial(address))
	if err != nil {
		return nil, err
	}
	ask := terminal.Asker(p.In, func(question string) { fmt.Fprint(p.Err, question) })
	known, err := confirmCA(ctx, folder, greeting, f, ask)
	if err != nil {
		return nil, err
	}
	c := api.Credentials{Name: f.user}
	if c.Name == "" && ask == nil {
		return nil, commands.Misuse("user login: pass --user NAME")
	} else if c.Name == "" {
		if c.Name, err = ask(ctx, "User: "); err != nil {
			return nil, err
		}
	}
	if c.Password, err = p.password(ctx, f.passwordFile, "Password: "); err != nil {
		return nil, err
	}
	profile, err := greeting.LogIn(ctx, known, c)
	if err != nil {
		return nil, err
	}
	return profile, folder.Add(profile, address)
}

// confirmCA returns the CAs that the user trusts for the greeting's site. ask is nil without a terminal.
func confirmCA(
	ctx context.Context, folder login.Folder, g *login.Greeting, f loginFlags,
	ask func(context.Context, string) (string, error),
) (pki.Trust, error) {
	shown := pki.Fingerprint(g.CAs.Newest())
	// The server's other CAs may be an attacker's, so confirming a fingerprint confirms only that CA.
	confirmed, _ := g.CAs.Pinned(shown) // the fingerprint is from that list
	if f.fingerprint != "" {
		if pinned, found := g.CAs.Pinned(f.fingerprint); found {
			return pinned, nil
		}
		return pki.Trust{}, fmt.Errorf("the server's CA has the fingerprint %s, which differs from --fingerprint; "+
			"no password was sent", shown)
	}
	saved, err := folder.CAs(g.Site)
	if err == nil && g.From(saved) {
		return saved, nil
	}
	text := fmt.Sprintf("The CA of the site %s has the fingerprint\n  %s\n", g.Site, shown)
	if errors.Is(err, fs.ErrNotExist) && f.yes {
		return confirmed, nil
	} else if !errors.Is(err, fs.ErrNotExist) {
		text += "WARNING: it differs from the CA of your last login. The site was set up again, or this is an attack.\n"
	}
	text += "Compare it with the output of `bumpless pki status` on a host"
	if ask == nil {
		return pki.Trust{}, commands.Misuse("%s, and pass it with --fingerprint", text)
	}
	if answer, err := ask(ctx, text+". Is it the same? [y/N] "); err != nil {
		return pki.Trust{}, err
	} else if !strings.EqualFold(answer, "y") && !strings.EqualFold(answer, "yes") {
		return pki.Trust{}, errors.New("the CA was not confirmed; no password was sent")
	}
	return confirmed, nil
}

func (v *localCommands) logoutCommand(t *target) *cobra.Command {
	return &cobra.Command{
		Use:   "logout",
		Short: "delete your key for the current site from this machine",
		Long:  "A copy of the key stays valid. To end every login of an account, change its password.",
		Args:  commands.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			folder, err := login.UserFolder()
			if err != nil {
				return err
			}
			site := cmp.Or(t.profileName(), folder.Current())
			if site == "" {
				return commands.Misuse("user logout: there is no current site; pass --profile with one of %v",
					folder.Sites())
			}
			if err := folder.Remove(site); err != nil {
				return err
			}
			return v.Answer("login", map[string]string{"site": site}, func() {
				v.Screen.Printf("logged out of the site %s\n", site)
			})
		},
	}
}

func (t *target) profileName() string { return cmp.Or(t.profileFlag, os.Getenv("BUMPLESS_PROFILE")) }

// profile returns the login that the command uses, or nil if it uses none. A host's own daemon and the flags that
// select a daemon take precedence over the current site.
func (t *target) profile() (*login.Profile, error) {
	if t.loggedIn != nil {
		return t.loggedIn, nil
	}
	site := t.profileName()
	if cmp.Or(t.socket, t.cert, t.site, t.hostFile) != "" {
		if t.profileFlag != "" {
			return nil, commands.Misuse("--profile excludes --socket, --site, --host-file and --cert")
		}
		return nil, nil
	}
	folder, err := login.UserFolder()
	if site == "" {
		if _, absent := os.Stat(t.hostFilePath()); err != nil || t.sitePath() != "" || !errors.Is(absent, fs.ErrNotExist) {
			return nil, nil
		}
		if site = folder.Current(); site == "" {
			return nil, nil
		}
	}
	if err == nil {
		t.loggedIn, err = folder.Load(site)
	}
	return t.loggedIn, err
}

// remote reports whether the command talks to a daemon over the network.
func (t *target) remote() bool {
	p, _ := t.profile() // open reports the error
	return t.host != "" || p != nil
}

// connect returns a connection to the profile's site, or to its host with the given name.
func connect(p *login.Profile, hostName string) *login.Conn {
	return &login.Conn{
		Profile: p, Only: hostName,
		DialEnrolment: func(address string) api.Conn { return enrolment.Dial(address) },
		Dial: func(host string) (api.Conn, error) {
			config, err := p.Files().Load()
			if err != nil {
				return nil, err
			}
			h, _ := p.Local().Peer(host) // the name is from the profile
			return rpc.NewClient(host, h.Addresses, h.APIPort, config).WithHedge(time.Second).
				WithFiles("your login", p.Files().CA), nil
		},
	}
}
