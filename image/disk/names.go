package disk

// Options on the kernel's command line, which is signed with the kernel.
const (
	RootOption    = "bumpless.root="
	VersionOption = "bumpless.version="
)

// KernelFile returns the file name of a version's kernel image in EFI/Linux on the ESP. It is also the boot loader's
// entry name.
func KernelFile(version string) string { return "bumpless-" + version + ".efi" }

// HeaderFile returns the name of the file beside KernelFile that has the signed header of the version's bundle.
func HeaderFile(version string) string { return "bumpless-" + version + ".header" }

// LoaderConfFile is the path of systemd-boot's configuration on the ESP.
const LoaderConfFile = "loader/loader.conf"

// LoaderConf returns the configuration with which systemd-boot starts the given version without a menu, unless an EFI
// variable selects another entry. It also disables editing of the kernel command line. See loader.conf(5).
func LoaderConf(version string) string {
	return "timeout 0\neditor no\nauto-entries no\nauto-firmware no\ndefault " + KernelFile(version) + "\n"
}
