package build

// startDrivers are what is needed until the root file system is there: disks,
// the watchdog, file systems. They are in the initramfs and loaded in this order;
// what a machine does not have stays idle.
var startDrivers = []string{
	"efivarfs", "i6300esb", "iTCO_wdt", "sp5100_tco", "wdat_wdt",
	"virtio_blk", "virtio_scsi", "nvme", "ahci", "sd_mod", "megaraid_sas", "mpt3sas", "xhci_pci", "uas", "usb_storage",
	"dm_mod", "dm_verity", "squashfs",
}

// rootDrivers are in the root file system, and loaded for the hardware that is
// there, or by name when something asks for them.
var rootDrivers = []string{
	// File systems of the data partition, the ESP and a stick with guests.
	"ext4", "vfat", "nls_cp437", "nls_ascii", "nls_iso8859_1", "loop", "isofs",
	// The data partition's encryption. The TPM that has its key is built in, but for rare ones.
	"dm_crypt", "xts", "aesni_intel", "algif_skcipher", "tpm_tis_spi",
	// Network ports.
	"virtio_net", "e1000", "e1000e", "igb", "igc", "ixgbe", "i40e", "ice", "tg3", "bnxt_en", "r8169", "mlx5_core",
	// Networks: the station bus's bridge, guests' taps, VLANs, PRP and HSR, bonds, packet filters.
	"bridge", "tun", "vhost_net", "veth", "8021q", "hsr", "bonding", "nf_tables", "sch_fq", "sch_prio",
	// Virtual machines, and devices of the host for them: no module depends on vfio_iommu_type1, by
	// which QEMU gives them memory.
	"kvm_intel", "kvm_amd", "vfio_pci", "vfio_iommu_type1",
	// Health: management controller, temperatures, memory errors.
	"ipmi_si", "ipmi_ssif", "ipmi_devintf", "ipmi_watchdog", "coretemp", "k10temp", "drivetemp", "jc42", "acpi_power_meter",
	"i2c_i801", "i2c_piix4", "lm75",
	"amd64_edac", "skx_edac", "i10nm_edac", "ie31200_edac", "igen6_edac", "sb_edac",
	// Serial ports on USB, entropy, records of a panic.
	"usbserial", "ftdi_sio", "pl2303", "cp210x", "virtio_rng", "efi_pstore", "hpwdt", "ehci_pci", "usbhid",
	// The power button, which proves that somebody is at the machine.
	"button", "evdev",
}
