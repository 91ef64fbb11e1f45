package login

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/identity/pki"
	"bumpless/migrate/link"
)

// The files of a Folder. Each site has a directory with profileFile, userFile and pki.TrustFile.
const (
	currentFile = "current"
	profileFile = "profile.json"
	userFile    = "user.pem" // the certificate and its key, so that a renewal replaces both at once
)

const profileVersion = 1

// Profile is what the command line needs to reach one site as one user.
type Profile struct {
	Version int               `json:"version"`
	Site    string            `json:"site"`
	Hosts   []api.ProfileHost `json:"hosts"`
	// Preferred is the host that has answered last.
	Preferred string `json:"preferred"`
	// Address is the address or DNS name with which the user has logged in at the host AddressOf.
	Address   string `json:"address"`
	AddressOf string `json:"address_of"`

	dir       string
	cas, pair []byte // the contents of pki.TrustFile and userFile
}

// Folder is the directory with a user's profiles.
type Folder string

// UserFolder returns $BUMPLESS_CONFIG_DIR, or the folder bumpless in the user's configuration folder.
func UserFolder() (Folder, error) {
	if dir := os.Getenv("BUMPLESS_CONFIG_DIR"); dir != "" {
		return Folder(dir), nil
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("find a folder for your login: %w; set BUMPLESS_CONFIG_DIR", err)
	}
	return Folder(filepath.Join(dir, "bumpless")), nil
}

// dir escapes the site's name, which may have slashes and dots, and may come from a server that is not verified yet.
func (f Folder) dir(site string) string {
	return filepath.Join(string(f), "sites", strings.ReplaceAll(url.QueryEscape(site), ".", "%2E"))
}

// Sites returns the sites at which the user is logged in.
func (f Folder) Sites() (sites []string) {
	entries, _ := os.ReadDir(f.dir("")) // without the directory there is no site
	for _, e := range entries {
		site, malformed := url.QueryUnescape(e.Name())
		if _, err := os.Stat(filepath.Join(f.dir(site), userFile)); err == nil && malformed == nil {
			sites = append(sites, site)
		}
	}
	return sites
}

// Current returns the site of the last login, or "" after its logout. Another site never takes its place, because a
// command must not go to a substation that the user has not chosen.
func (f Folder) Current() string {
	text, _ := os.ReadFile(filepath.Join(string(f), currentFile)) // without the file there is no current site
	if site := strings.TrimRight(string(text), "\r\n"); slices.Contains(f.Sites(), site) {
		return site
	}
	return ""
}

// CAs returns the CAs that the user has confirmed for a site. They outlast a logout, because backups need them.
func (f Folder) CAs(site string) (pki.Trust, error) { return pki.LoadTrust(f.dir(site)) }

// Load returns the profile of a site.
func (f Folder) Load(site string) (*Profile, error) {
	if !slices.Contains(f.Sites(), site) {
		return nil, fmt.Errorf("you are not logged in at the site %.60q, only at %v: "+
			"run `bumpless user login HOST`", site,
			f.Sites())
	}
	dir := f.dir(site)
	text, err := os.ReadFile(filepath.Join(dir, profileFile))
	p, parseErr := parseProfile(text)
	var caErr, userErr error
	p.dir = dir
	p.cas, caErr = os.ReadFile(p.Files().CA)
	p.pair, userErr = os.ReadFile(p.Files().Cert)
	if err = cmp.Or(err, parseErr, caErr, userErr); err == nil {
		_, err = p.Certificate()
	}
	if err != nil {
		return nil, fmt.Errorf("read your login in %s: %w; run `bumpless user login HOST`", dir, err)
	}
	return p, nil
}

func parseProfile(text []byte) (*Profile, error) {
	p := &Profile{}
	if err := json.Unmarshal(text, p); err != nil {
		return p, err
	}
	if p.Version != profileVersion || len(p.Hosts) == 0 {
		return p, fmt.Errorf("version %d with %d hosts; want version %d and a host", p.Version, len(p.Hosts),
			profileVersion)
	}
	return p, config.SiteName(p.Site)
}

// Add stores a new profile, and makes its site the current site. address is the address of the login.
func (f Folder) Add(p *Profile, address string) error {
	p.dir, p.Address, p.AddressOf = f.dir(p.Site), address, p.Preferred
	err := os.MkdirAll(p.dir, 0o700)
	if err == nil {
		err = p.save()
	}
	if err == nil {
		err = atomicfile.Write(p.Files().Cert, p.pair, 0o600)
	}
	if err == nil {
		err = atomicfile.Write(filepath.Join(string(f), currentFile), []byte(p.Site+"\n"), 0o600)
	}
	return err
}

// Remove deletes the user's key for a site.
func (f Folder) Remove(site string) error {
	if err := config.SiteName(site); err != nil {
		return err
	}
	err := os.Remove(filepath.Join(f.dir(site), userFile))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("you are not logged in at the site %s", site)
	}
	return err
}

// save writes everything but the user's key.
func (p *Profile) save() error {
	p.Version = profileVersion
	text, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return err
	}
	return errors.Join(atomicfile.Write(p.Files().CA, p.cas, 0o644),
		atomicfile.Write(filepath.Join(p.dir, profileFile), text, 0o600))
}

// Files returns the profile's TLS files.
func (p *Profile) Files() link.Files {
	user := filepath.Join(p.dir, userFile)
	return link.Files{Cert: user, Key: user, CA: filepath.Join(p.dir, pki.TrustFile), Role: pki.HostRole}
}

// Certificate returns the user's certificate with its key.
func (p *Profile) Certificate() (tls.Certificate, error) { return link.ParsePair(p.pair, p.pair) }

// Local returns the site's name and addresses in the form of a host file.
func (p *Profile) Local() config.Local {
	l := config.Local{Site: p.Site, PKIDir: p.dir}
	for _, h := range p.Hosts {
		l.Peers = append(l.Peers, config.Peer{Name: h.Name, Addresses: p.addresses(h), APIPort: h.APIPort})
	}
	return l
}

// addresses returns a host's addresses. The first is most like the address of the login, and so probably in the
// laptop's network.
func (p *Profile) addresses(h api.ProfileHost) []string {
	list := slices.Clone(h.Addresses)
	if h.Name == p.AddressOf && !slices.Contains(list, p.Address) {
		list = append(list, p.Address)
	}
	shared := func(a string) (n int) {
		for n < min(len(a), len(p.Address)) && a[n] == p.Address[n] {
			n++
		}
		return n
	}
	slices.SortStableFunc(list, func(a, b string) int { return shared(b) - shared(a) })
	return list
}
