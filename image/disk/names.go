package disk

// Options on the kernel's command line, which is signed with the kernel.
const (
	RootOption    = "bumpless.root="
	VersionOption = "bumpless.version="
)

// KernelFile returns the file name of a version's kernel image in EFI/Linux on the ESP. It is also the boot loader's
// entry name.
func KernelFile(version string) string { return "bumpless-" + version + ".efi" }
