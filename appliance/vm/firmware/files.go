package firmware

// Files returns the files that hold a guest's UEFI variables and TPM state, relative to its state directory.
func Files(kind Kind, tpm bool) (names []string) {
	if kind.IsUEFI() {
		names = append(names, VariablesFile)
	}
	if tpm {
		names = append(names, TPMFile)
	}
	return names
}
