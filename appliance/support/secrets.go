package support

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"bumpless/appliance/config"
)

// class states how a text of the configuration is treated.
type class int

const (
	unclassified class = iota // is treated as secret, and fails a test
	public
	secret     // the text is, or may contain, a secret
	secretFile // the text is the path of a file that holds a secret
)

// classes lists the YAML names of the text fields of each type of the configuration.
var classes = map[reflect.Type]map[class]string{
	reflect.TypeFor[config.AcceptedFinding](): {public: "host component rule state"},
	reflect.TypeFor[config.Access]():          {public: "notice"},
	reflect.TypeFor[config.Automation]():      {public: "evacuate restore relieve spread consolidate share_host"},
	reflect.TypeFor[config.Backup]():          {public: "public_keys target server_key window exclude"},
	reflect.TypeFor[config.Console]():         {public: "device role"},
	reflect.TypeFor[config.Contact]():         {public: "device"},
	reflect.TypeFor[config.Disk](): {
		public: "path kind format image bus serial wwn pci_address ceph_user ceph_monitors",
	},
	reflect.TypeFor[config.Drill](): {public: "kind target window"},
	reflect.TypeFor[config.Fence](): {public: "kind address user ca_file program", secretFile: "password_file"},
	reflect.TypeFor[config.Guest](): {
		public: "name huge_pages hypervisor machine cpu cpus uuid clock disable firmware kernel initrd os mac " +
			"source_macs redundancy_group failover standby preferred_host devices device_addresses watchdog",
		secret: "cmdline smbios oem_strings", // they pass credentials and licence keys to a guest
	},
	reflect.TypeFor[config.Host](): {
		public: "name role lan_a lan_b bus_address hypervisor bus_bridge bus_port networks devices wake_mac health_fixture",
	},
	reflect.TypeFor[config.HostManagement]():    {public: "address"},
	reflect.TypeFor[config.IEC61850]():          {public: "name client_ca_file drain_clients"},
	reflect.TypeFor[config.Management]():        {public: "ntp router"},
	reflect.TypeFor[config.Move]():              {public: "policy"},
	reflect.TypeFor[config.OwnGOOSE]():          {public: "address"},
	reflect.TypeFor[config.Port]():              {public: "network mac model link pci_address"},
	reflect.TypeFor[config.QEMU]():              {public: "binary accel"},
	reflect.TypeFor[config.ServerCertificate](): {public: "cert_file", secretFile: "key_file"},
	reflect.TypeFor[config.Site]():              {public: "site state_dir run_dir pki_dir disk_dirs"},
	reflect.TypeFor[config.SNMP]():              {public: "contact"},
	reflect.TypeFor[config.SNMPTrapReceiver]():  {public: "address user"},
	reflect.TypeFor[config.SNMPUser](): {
		public: "name authentication privacy", secretFile: "authentication_file privacy_file",
	},
	reflect.TypeFor[config.Stream]():    {public: "goose sv scd ied address"},
	reflect.TypeFor[config.Syslog]():    {public: "server ca_file server_name cert_file", secretFile: "key_file"},
	reflect.TypeFor[config.Threshold](): {public: "rule"},
	reflect.TypeFor[config.User]():      {public: "name role", secret: "password signature"},
	reflect.TypeFor[config.Watchdog]():  {public: "kind path"},
	// Many services put a token into the URL of a webhook.
	reflect.TypeFor[config.Webhook](): {public: "ca_file", secret: "url", secretFile: "token_file"},
}

func classOf(owner reflect.Type, f reflect.StructField) class {
	for c, names := range classes[owner] {
		if slices.Contains(strings.Fields(names), f.Tag.Get("yaml")) {
			return c
		}
	}
	return unclassified
}

// mapTexts returns a deep copy of v in which replace has been applied to each text that is not empty. c is the class of
// the field that holds v. The keys of maps are names, and stay.
func mapTexts(v reflect.Value, c class, replace func(class, string) string) reflect.Value {
	out := reflect.New(v.Type()).Elem()
	out.Set(v)
	if v.IsZero() {
		return out
	}
	switch v.Kind() {
	case reflect.String:
		out.SetString(replace(c, v.String()))
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() {
				out.Field(i).Set(mapTexts(v.Field(i), classOf(v.Type(), f), replace))
			}
		}
	case reflect.Slice:
		out.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		for i := range v.Len() {
			out.Index(i).Set(mapTexts(v.Index(i), c, replace))
		}
	case reflect.Map:
		out.Set(reflect.MakeMap(v.Type()))
		for key, value := range v.Seq2() {
			out.SetMapIndex(key, mapTexts(value, c, replace))
		}
	case reflect.Pointer:
		out.Set(reflect.New(v.Type().Elem()))
		out.Elem().Set(mapTexts(v.Elem(), c, replace))
	}
	return out
}

const (
	// removed replaces a secret.
	removed = "REMOVED"
	// minSecretBytes is the length of the shortest secret that is searched for. Shorter texts occur by chance, and
	// replacing them would reveal them.
	minSecretBytes = 6
	maxSecretBytes = 16 << 10
)

// scrubber removes secrets from a text. They get there only by mistake, such as in an error that quotes its input.
type scrubber struct{ known *strings.Replacer }

// redact returns the site without its secrets, and a scrubber for these secrets and for the files that the site names.
func redact(site config.Site) (config.Site, scrubber) {
	var secrets []string
	clean := mapTexts(reflect.ValueOf(site), unclassified, func(c class, text string) string {
		switch c {
		case public:
		case secretFile:
			for line := range strings.Lines(readSecret(text)) {
				if !strings.HasPrefix(line, "-----") { // secretForms needs the armour of a PEM block
					secrets = append(secrets, strings.TrimSpace(line))
				}
			}
		default:
			secrets = append(secrets, text)
			return removed
		}
		return text
	})
	// A secret may begin with another secret, so the longest must match first.
	slices.SortFunc(secrets, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	var pairs []string
	for _, s := range secrets {
		if len(s) < minSecretBytes {
			continue
		}
		logged := strconv.Quote(s)
		encoded, _ := json.Marshal(s) // a string always encodes
		pairs = append(pairs, s, removed, logged[1:len(logged)-1], removed, string(encoded[1:len(encoded)-1]), removed)
	}
	return clean.Interface().(config.Site), scrubber{strings.NewReplacer(pairs...)}
}

// readSecret returns the start of a file, or "". If this host cannot read a secret, it cannot have logged it either.
func readSecret(path string) string {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	text, _ := io.ReadAll(io.LimitReader(f, maxSecretBytes)) // the part that was read is still a secret
	return string(text)
}

// secretForms matches the secrets that have a form of their own, including those that the site no longer has. Each
// pattern begins with a literal, which makes the search fast.
var secretForms = []*regexp.Regexp{
	regexp.MustCompile(`-----BEGIN [A-Z ]*PRIVATE KEY-----(?s:.*?-----END [A-Z ]*PRIVATE KEY-----|[\w+/=\\\s]*)`),
	regexp.MustCompile(`pbkdf2-sha256:[\w+/:]+`),
	regexp.MustCompile(`AGE-SECRET-KEY-[\w-]+`),
	regexp.MustCompile(`join [\w-]{40,}`),
	regexp.MustCompile(`Bearer [\w.~+/=-]+`),
}

func (s scrubber) scrub(text []byte) []byte {
	text = []byte(s.known.Replace(string(text)))
	for _, form := range secretForms {
		if prefix, _ := form.LiteralPrefix(); bytes.Contains(text, []byte(prefix)) {
			text = form.ReplaceAllLiteral(text, []byte(removed))
		}
	}
	return text
}
