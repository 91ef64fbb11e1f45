package importer

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"libvirt.org/go/libvirtxml"

	"bumpless/appliance/config"
	"bumpless/appliance/vm/firmware"
)

const plainDomain = `<domain type='kvm'><name>g</name><memory unit='MiB'>512</memory><vcpu>4</vcpu>TOP
<os firmware='efi'><type arch='x86_64' machine='pc-q35-8.2'>hvm</type>OS</os>
<devices>
<disk type='file' device='disk'><driver name='qemu' type='raw'/>
<source file='/srv/g.img'>SOURCE</source><target dev='vda' bus='virtio'/>DISK</disk>
<interface type='bridge'><mac address='52:54:00:00:00:01'/><source bridge='br0'/>
<model type='virtio'/>PORT</interface>
</devices></domain>`

// outcome imports a file and returns the error, or the definition with its notes, as text.
func outcome(t *testing.T, text string) string {
	one, err := Import([]byte(text), Options{Site: site(t), BudgetMs: 300, Disks: config.DiskShared})
	if err != nil {
		return "refused: " + err.Error()
	}
	return fmt.Sprint(string(one.Guest.YAML()), one.Notes)
}

func domainWith(at, xml string) string {
	return strings.NewReplacer("TOP", "", "OS", "", "SOURCE", "", "DISK", "", "PORT",
		"").Replace(strings.Replace(plainDomain, at, xml, 1))
}

func TestElementsThatChangeTheGuestAreTakenOrRefused(t *testing.T) {
	const smbios = "<sysinfo type='smbios'><system><entry name='serial'>0123</entry></system></sysinfo>"
	for _, c := range []struct{ at, xml, want string }{
		{"DISK", "<readonly/>", "kind: read-only"},
		{"DISK", "<transient/>", "refused: devices/disk/transient (line 5)"},
		{"DISK", "<encryption format='luks'><secret type='passphrase' usage='g'/></encryption>",
			"refused: devices/disk/encryption"},
		{"SOURCE", "<slices><slice type='storage' offset='1048576' size='8388608'/></slices>",
			"refused: devices/disk/source/slices"},
		{"DISK", "<blockio logical_block_size='4096'/>", "refused: devices/disk/blockio/@logical_block_size"},
		{"DISK", "<serial>LIC-0001</serial>", "serial: LIC-0001"},
		{"DISK", "<serial>a</serial><serial>b</serial>", "refused: devices/disk/serial"},
		{"DISK", "<future/>", "refused: devices/disk/future"},
		{"PORT", "<link state='down'/>", "link: down"},
		{"PORT", "<link state='flapping'/>", "refused: devices/interface/link"},
		{"PORT", "<filterref filter='clean-traffic'/>", "refused: devices/interface/filterref"},
		{"PORT", "<address type='pci' bus='0x07' slot='0x00'/>", "pci_address: 0000:07:00.0"},
		{"TOP", "<uuid>11111111222233334444555555555555</uuid>", "uuid: 11111111-2222-3333-4444-555555555555"},
		{"TOP", "<clock offset='timezone' timezone='Europe/Paris'/>", "clock: Europe/Paris"},
		{"TOP", "<clock offset='variable' basis='utc' adjustment='-3600'/>", "clock: utc-3600s"},
		{"TOP", smbios, "only with <smbios mode='sysinfo'/>"},
		{"OS", "<smbios mode='host'/>", "refused: os/smbios"},
		{"OS", "<loader type='pflash'>/opt/vendor/firmware.fd</loader>", "refused: os/loader"},
	} {
		if got := outcome(t, domainWith(c.at, c.xml)); !strings.Contains(got, c.want) {
			t.Errorf("with %s, Import() = %s; want %q", c.xml, got, c.want)
		}
	}
}

// schemaPaths returns the paths of all attributes, texts and empty elements below a type of package libvirtxml.
func schemaPaths(of reflect.Type, at string, open []reflect.Type) (paths []string) {
	for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice {
		of = of.Elem()
	}
	if of.Kind() != reflect.Struct {
		return []string{at + "/" + textName}
	}
	if slices.Contains(open, of) { // backing stores nest without a limit
		return nil
	}
	for f := range of.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("xml"), ",")
		switch {
		case f.Name == "XMLName":
		case strings.Contains(options, "attr"):
			paths = append(paths, at+"/@"+name)
		case name == "-" || name == "" && (options != "" || f.Anonymous || strings.HasSuffix(at, "/address")):
			paths = append(paths, schemaPaths(f.Type, at, append(open, of))...) // part of the same element
		default:
			paths = append(paths, schemaPaths(f.Type, at+"/"+cmp.Or(name, "qemu:"+f.Name), append(open, of))...)
		}
	}
	if len(paths) == 0 {
		return []string{at}
	}
	return paths
}

// render returns the XML of an element.
func render(n *node) string {
	var attributes, content string
	for _, c := range n.children {
		if name, is := strings.CutPrefix(c.name, "@"); is {
			attributes += fmt.Sprintf(" %s=%q", name, c.value)
		} else if c.name == textName {
			content += c.value
		} else {
			content += render(c)
		}
	}
	return "<" + n.name + attributes + ">" + content + "</" + n.name + ">"
}

// The importer must not silently ignore any part of libvirt's XML. The test sets each element and attribute of the
// schema to a new value, in a minimal domain and in one with many devices. Each change must alter the guest definition
// or a note, or fail the import, unless a note already covers a parent element.
func TestEveryPathOfLibvirtsSchemaIsAccountedFor(t *testing.T) {
	// Changing these paths need not change the import. The first ones are features that every guest has anyway, and the
	// others only select or sort parts of the domain.
	same := []string{"features/acpi", "features/pae", "memoryBacking/nosharepages", "memoryBacking/locked",
		"cputune/vcpusched/@vcpus", "devices/disk/target/@dev", "devices/disk/boot/@order"}
	paths := slices.Compact(slices.Sorted(slices.Values(schemaPaths(reflect.TypeFor[libvirtxml.Domain](), "", nil))))
	if len(paths) < 1000 {
		t.Fatalf("the schema has %d paths; want at least 1000", len(paths))
	}
	rich, err := os.ReadFile("testdata/vendor-protection.txt")
	if err != nil {
		t.Fatal(err)
	}
	o := Options{Site: site(t), BudgetMs: 300, Disks: config.DiskShared}
	for _, base := range []string{domainWith("TOP", ""), strings.Split(string(rich), "=====")[0]} {
		before, err := FromLibvirt([]byte(base), o)
		if err != nil {
			t.Fatal(err)
		}
		var reported []string
		for _, n := range before.Notes {
			reported = append(reported, strings.Split(n.Element, ", ")...)
		}
		for _, at := range paths {
			at = at[1:]
			root, _ := parseXML([]byte(base))
			n, existed := root, root.find(at) != nil && !strings.ContainsAny(at, "@(")
			for name := range strings.SplitSeq(at, "/") {
				if n.find(name) == nil {
					n.add(name, "", 0)
				}
				n = n.find(name)
			}
			n.value = "77"
			after, err := FromLibvirt([]byte(render(root)), o)
			covered := slices.ContainsFunc(reported, func(r string) bool { return strings.HasPrefix(at+"/", r+"/") })
			if err == nil && reflect.DeepEqual(after, before) && !covered && !existed && !slices.Contains(same, at) {
				t.Errorf("%s is dropped silently from guest %s", at, before.Guest.Name)
			}
		}
	}
}

// Every pattern in the rules must exist in libvirt's schema. With a mistyped pattern, an element that deserves only a
// note would fail the import.
func TestRulesMatchTheSchema(t *testing.T) {
	paths := schemaPaths(reflect.TypeFor[libvirtxml.Domain](), "", nil)
	for _, r := range libvirtRules {
		for _, pattern := range r.paths {
			if !slices.ContainsFunc(paths, func(at string) bool {
				_, found := ruleFor([]rule{{paths: [][]string{pattern}}}, at[1:])
				return found
			}) && strings.Join(pattern, "/") != "os/nvram/@type" { // libvirtxml reads this one in code
				t.Errorf("the pattern %s matches nothing", pattern)
			}
		}
	}
}

func TestFirmwareStateIsFoundNextToTheXML(t *testing.T) {
	dir := t.TempDir()
	variables, keys := make([]byte, firmware.VariablesBytes), []byte("keys")
	want := firmware.State{firmware.VariablesFile: variables, firmware.TPMFile: keys}
	for file, content := range map[string][]byte{"g_VARS.fd": variables, "g.permall": keys} {
		if err := os.WriteFile(filepath.Join(dir, file), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text := strings.Replace(domainWith("OS", "<nvram>/var/lib/libvirt/qemu/nvram/g_VARS.fd</nvram>"), "</devices>",
		"<tpm><backend type='emulator'/></tpm></devices>", 1)
	got, err := FromLibvirt([]byte(text), Options{Site: site(t), Disks: config.DiskShared, Folder: dir})
	if err != nil || !reflect.DeepEqual(got.Firmware, want) {
		t.Errorf("FromLibvirt() = %d firmware files, %v, %v; want both", len(got.Firmware), got.Notes, err)
	}
}

func TestAClockInUTCStaysInUTC(t *testing.T) {
	const hyperV = "<features><hyperv><relaxed state='on'/></hyperv></features>"
	if outcome(t, domainWith("TOP", hyperV+"<clock offset='utc'/>")) == outcome(t,
		domainWith("TOP", hyperV+"<clock offset='localtime'/>")) {
		t.Error("both clocks show local time")
	}
}

// libvirt users commonly disable Secure Boot by using capable firmware without enrolled keys, which boots any system.
func TestFirmwareWithoutKeysDoesNotEnforceSecureBoot(t *testing.T) {
	got := outcome(t, domainWith("OS",
		"<firmware><feature enabled='no' name='enrolled-keys'/><feature enabled='yes' name='secure-boot'/></firmware>"))
	if strings.Contains(got, "uefi-secure") {
		t.Error("firmware: uefi-secure, which does not start the guest's unsigned system")
	}
}

func TestImportedVariablesDecideOnSecureBoot(t *testing.T) {
	text := domainWith("OS", "<firmware><feature enabled='yes' name='secure-boot'/></firmware><nvram>g.fd</nvram>")
	for _, kind := range []firmware.Kind{firmware.UEFI, firmware.UEFISecure} {
		dir := t.TempDir()
		_, template, err := firmware.Find(kind)
		if err != nil {
			t.Fatal(err)
		}
		variables, err := os.ReadFile(template)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, "g.fd"), variables, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		got, err := FromLibvirt([]byte(text), Options{Site: site(t), Disks: config.DiskShared, Folder: dir})
		if err != nil || string(got.Guest.Firmware) != string(kind) {
			t.Errorf("FromLibvirt() with %s = firmware %s, %v; want %s", template, got.Guest.Firmware, err, kind)
		}
	}
}
