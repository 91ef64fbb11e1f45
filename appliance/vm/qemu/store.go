package qemu

// Domain is for Xen: a copy under QEMU has none.
func (r *Runner) Domain(string, uint64) (name string, interfaces []string) { return "", nil }
