package build

// bootDrivers are the modules that are needed before the root file system is mounted: disks, watchdogs and file
// systems. The initramfs loads them in this sequence. A driver without matching hardware does nothing.
var bootDrivers = []string{
	"efivarfs", "i6300esb", "iTCO_wdt", "sp5100_tco", "wdat_wdt",
	"virtio_blk", "virtio_scsi", "nvme", "ahci", "sd_mod", "megaraid_sas", "mpt3sas", "xhci_pci", "uas", "usb_storage",
	"dm_mod", "dm_verity", "squashfs",
}

// rootDrivers are the modules in the root file system. They are loaded for the detected hardware, or on demand by name.
var rootDrivers = []string{
	// File systems for the data partition, the ESP and a USB stick with guest images.
	"ext4", "vfat", "nls_cp437", "nls_ascii", "nls_iso8859_1", "loop", "isofs",
	// Encryption of the data partition. Drivers for the common TPMs are built into the kernel.
	"dm_crypt", "xts", "aesni_intel", "algif_skcipher", "tpm_tis_spi",
	// Network ports.
	"virtio_net", "e1000", "e1000e", "igb", "igc", "ixgbe", "i40e", "ice", "tg3", "bnxt_en", "r8169", "mlx5_core",
	// Networks: the station bus's bridge, guests' taps, VLANs, PRP and HSR, bonds, packet filters.
	"bridge", "tun", "vhost_net", "veth", "8021q", "hsr", "bonding", "nf_tables", "nft_limit", "sch_fq", "sch_prio",
	// Virtualization and device passthrough. QEMU needs vfio_iommu_type1 to map guest memory, but no module depends on
	// it.
	"kvm_intel", "kvm_amd", "vfio_pci", "vfio_iommu_type1",
	// Health: management controller, temperatures, memory errors.
	"ipmi_si", "ipmi_ssif", "ipmi_devintf", "ipmi_watchdog", "coretemp", "k10temp", "drivetemp", "jc42",
	"acpi_power_meter",
	"i2c_i801", "i2c_piix4", "lm75",
	"amd64_edac", "skx_edac", "i10nm_edac", "ie31200_edac", "igen6_edac", "sb_edac",
	// The software watchdog, which a user may choose for a machine without a hardware watchdog.
	"softdog",
	// USB serial ports, entropy and storage for panic logs.
	"usbserial", "ftdi_sio", "pl2303", "cp210x", "virtio_rng", "efi_pstore", "hpwdt", "ehci_pci", "usbhid",
	// Alarm contacts: further serial ports, and the GPIO lines of chipsets, Super I/O chips and cards.
	"ch341", "8250_exar", "gpio_exar", "gpio_f7188x", "gpio_amdpt", "gpio_pci_idio_16", "gpio_pcie_idio_24",
	"pinctrl_alderlake", "pinctrl_elkhartlake", "pinctrl_emmitsburg", "pinctrl_jasperlake", "pinctrl_meteorlake",
	// The power button, which proves that a user is physically at the machine.
	"button", "evdev",
}
