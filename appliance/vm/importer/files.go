package importer

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"bumpless/appliance/config"
	"bumpless/appliance/host/input"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
)

// Copy names the file on this machine that has the content of one disk of a new guest.
type Copy struct {
	Disk int // index into the guest's disks
	From string
}

// pendingImage is the placeholder image name of a disk whose content has not been uploaded to the servers yet.
const pendingImage = "to-be-uploaded"

// findFile returns the first of the paths that is a regular file, or "". Relative paths start at Options.Folder.
func (i *importer) findFile(paths ...string) string {
	for _, path := range paths {
		if !filepath.IsAbs(path) {
			path = filepath.Join(i.Folder, path)
		}
		if _, regular := i.Files.Exists(path); regular {
			return path
		}
	}
	return ""
}

// locate returns where a path that the imported XML mentions is found on this machine, or "". On a server
// of the site it tries the path itself first. On any other machine it first tries a file of the same name next to the
// imported file.
func (i *importer) locate(path string) string {
	if exists, _ := i.Files.Exists(path); exists && i.OnServer && filepath.IsAbs(path) {
		return path // may be a block device
	}
	if !filepath.IsAbs(path) {
		return i.findFile(path, filepath.Base(path))
	}
	return i.findFile(filepath.Base(path), path)
}

// disk adds a disk to the guest. A disk without a kind becomes shared or local.
func (i *importer) disk(d config.Disk) {
	if err := i.findImage(&d); err != nil {
		i.reject("disk "+d.Path, "%v", err)
		return
	}
	i.Guest.Disks = append(i.Guest.Disks, d)
}

// findImage fills in the disk d from its image file on this machine. It also lists the image for upload, unless all
// servers have it already.
func (i *importer) findImage(d *config.Disk) error {
	if d.Kind == config.DiskShared {
		return nil
	}
	file := i.locate(d.Path)
	var image input.File
	if file != "" {
		var err error
		if image, err = i.Files.Open(file); err != nil {
			return err
		}
		defer image.Close()
		if format, err := FormatOf(image); err != nil {
			return err
		} else if format != d.Format {
			return fmt.Errorf("the image is %s, but is declared as %s: correct that first", format, d.Format)
		}
	}
	if i.Disks == config.DiskShared || i.Disks == "" && i.OnServer && image.Local != nil && file == d.Path && onSharedStorage(file) {
		if !d.ReadOnly() {
			d.Kind = config.DiskShared
		}
		if !filepath.IsAbs(d.Path) {
			d.Path = filepath.Join(i.Folder, d.Path)
		}
		return nil
	}
	if file == "" && d.Kind == config.DiskCD {
		i.note("disk "+d.Path, "the disc is not on this machine, so every server must have it at this path")
		return nil
	}
	if file == "" && !i.Files.IsLocal() {
		return fmt.Errorf("the image was not uploaded: choose the file %s too, "+
			"or set the disks to shared if every server has it at this path", filepath.Base(d.Path))
	}
	if file == "" {
		return fmt.Errorf("the image is not on this machine: put %s into %s, "+
			"or pass --disks shared if every server has it at this path", filepath.Base(d.Path), i.Folder)
	}
	if !d.ReadOnly() {
		size, err := vm.VirtualBytes(image, d.Format)
		if err != nil {
			return err
		}
		d.Kind, d.SizeMiB = config.DiskLocal, int((size+1<<20-1)>>20)
		if size%(1<<20) != 0 {
			i.note("disk "+d.Path, "the disk grows from %d bytes to %d MiB", size, d.SizeMiB)
		}
	}
	if !filepath.IsAbs(d.Path) {
		d.Path = file
	}
	i.Copies = append(i.Copies, Copy{len(i.Guest.Disks), file})
	return nil
}

// Relocate gives each disk that must be uploaded a path in dir, and removes the other disks from m.Copies. startsHere
// is true if this machine is the server on which the guest will start. In that case a local disk whose file is already
// at the right path needs no upload.
func (m *Imported) Relocate(dir string, startsHere bool) {
	m.Guest.Disks = slices.Clone(m.Guest.Disks)
	m.Copies = slices.DeleteFunc(slices.Clone(m.Copies), func(c Copy) bool {
		d := m.Guest.Disks[c.Disk]
		if !startsHere || c.From != d.Path || d.Kind != config.DiskLocal {
			return false
		}
		_, err := vm.ImageMiB(c.From, d.Format)
		return err == nil
	})
	for _, c := range m.Copies {
		d := &m.Guest.Disks[c.Disk]
		// The path is on a server, also if this machine runs Windows.
		path := filepath.ToSlash(filepath.Join(dir, fmt.Sprintf("%s.disk%d.%s", m.Guest.Name, c.Disk+1, d.Format)))
		m.Notes = append(m.Notes, Note{"disk " + d.Path, fmt.Sprintf("%s is uploaded to %s", c.From, path)})
		d.Path, d.Image = path, pendingImage
	}
}

// variables imports the UEFI variables that the imported file expects at path.
func (i *importer) variables(path string) {
	content, from := i.readState("nvram", i.locate(path))
	switch {
	case from == "":
		i.note("nvram", "%s is not in %s, so %s", filepath.Base(path), i.Folder, newVariables)
	case len(content) != firmware.VariablesBytes:
		i.note("nvram", "%s is not a raw variable store of OVMF's 4 MiB build, so %s", from, newVariables)
	default:
		i.keepState("nvram", firmware.VariablesFile, content, from)
	}
}

// swtpmDir is where libvirt keeps the TPM state of its guests, by their UUIDs.
const swtpmDir = "/var/lib/libvirt/swtpm"

// tpmState imports the state of the guest's TPM. name and uuid identify the guest in libvirt. source is the directory
// that the imported file names for the state, or "".
func (i *importer) tpmState(name, uuid, source string) {
	file := filepath.Base(firmware.TPMFile)
	paths := []string{name + ".permall"}
	if uuid = strings.ToLower(uuid); uuid != "" {
		paths = append(paths, filepath.Join(uuid, "tpm2", file), filepath.Join(swtpmDir, uuid, "tpm2", file))
	}
	if source != "" {
		paths = slices.Insert(paths, 1, filepath.Join(filepath.Base(source), file), filepath.Join(source, file))
	}
	if content, from := i.readState("tpm", i.findFile(paths...)); from != "" {
		i.keepState("tpm", firmware.TPMFile, content, from)
		return
	}
	i.note("tpm", "%s; to keep the old TPM, copy its %s to %s", newTPM, file, filepath.Join(i.Folder, paths[0]))
}

// readState reads a file with UEFI variables or TPM state, and returns its content and its path. The returned path is
// "" if no path was given or if the file was rejected.
func (i *importer) readState(element, path string) (content []byte, from string) {
	if path == "" {
		return nil, ""
	}
	content, err := i.readSmall(path)
	if err != nil {
		i.reject(element, "%v", err)
		return nil, ""
	}
	return content, path
}

func (i *importer) readSmall(path string) ([]byte, error) {
	unfit := fmt.Errorf("%s is not a file of at most %d MiB", path, firmware.MaxFileBytes>>20)
	if _, regular := i.Files.Exists(path); !regular {
		return nil, unfit
	}
	f, err := i.Files.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if f.Size() > firmware.MaxFileBytes {
		return nil, unfit
	}
	return io.ReadAll(f)
}

func (i *importer) keepState(element, name string, content []byte, from string) {
	if i.Firmware == nil {
		i.Firmware = firmware.State{}
	}
	i.Firmware[name] = content
	i.note(element, "`bumpless guest add` takes the content of %s along when it is given this XML file", from)
}
