package diskmark

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"bumpless/appliance/vm"
)

// sharedID is the disk id in the mark of a shared image. Such a mark is always open, and has only the image's inode. It
// proves to a server that it reaches the file that the guest has used, even if no other server answers.
const sharedID = "shared"

// resolve returns path without symbolic links. If the file does not exist, it returns path.
func resolve(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	return path
}

// MarkShared marks the image file at path as the shared disk of a guest of the named site.
func MarkShared(path, site, guest string) error {
	i := Image{Disk: vm.Disk{Path: resolve(path)}}
	defer i.lock().Unlock()
	f, err := os.Open(i.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	file, err := describe(f)
	if err == nil {
		err = i.write(Mark{
			Identity: Identity{Site: site, Guest: guest, Disk: sharedID},
			Complete: true,
			Open:     true,
			File:     File{Inode: file.Inode, BornNs: file.BornNs},
		})
	}
	if err != nil {
		return fmt.Errorf("mark shared image %s: %w", path, err)
	}
	return nil
}

// IsShared reports whether MarkShared has marked this very file for the named site. A copy does not count.
func IsShared(path, site string) bool {
	path = resolve(path)
	revalidate(path)
	f := Image{Disk: vm.Disk{Path: path}}.Inspect()
	return f.State == Intact && f.Mark.Site == site && f.Mark.Disk == sharedID
}

// revalidate makes an NFS client forget which names it has not found in the directory of path (nfs(5), close-to-open).
func revalidate(path string) {
	if d, err := os.Open(filepath.Dir(path)); err == nil {
		d.Close()
	}
}

func probePath(path, token string) string {
	return filepath.Join(filepath.Dir(resolve(path)), ".bumpless-probe-"+filepath.Base(token))
}

// PlaceProbe creates an empty file with a random name beside the image at path. A server on which HasProbe finds that
// token shares the image's directory with this one. The caller must call remove.
func PlaceProbe(path string) (token string, remove func(), err error) {
	token = rand.Text()
	name := probePath(path, token)
	if err := os.WriteFile(name, nil, mode); err != nil {
		return "", nil, errors.Join(err, os.RemoveAll(name))
	}
	return token, func() { _ = os.Remove(name) }, nil // an empty file that remains does no harm
}

// HasProbe reports whether the probe with the given token is beside the image at path.
func HasProbe(path, token string) bool {
	_, err := os.Lstat(probePath(path, token))
	return err == nil
}
