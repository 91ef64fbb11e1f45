package build

import (
	"context"
	"path/filepath"
	"regexp"
	"strings"
)

// Unpack downloads packages of a Debian release, such as bookworm, with their dependencies and security updates. It
// extracts them under dir and returns the resulting root folder, which later calls reuse. It installs nothing and runs
// no package scripts. For a release such as bookworm-backports, missing packages come from bookworm.
func Unpack(
	ctx context.Context, dir, release string, progress func(string), packages ...string,
) (root string, err error) {
	dir, err = filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	releases, from := []string{release, release + "-security"}, ""
	if main, backports := strings.CutSuffix(release, "-backports"); backports {
		releases, from = []string{main, release, main + "-security"}, release
	}
	d, err := openDebian(ctx, dir, releases, progress)
	if err != nil {
		return "", err
	}
	root = filepath.Join(dir, "root")
	_, err = d.unpack(ctx, root, from, regexp.MustCompile(`.`), progress, packages...)
	return root, err
}

// Kernel returns the paths of the kernel image and the modules folder that Unpack has extracted under root.
func Kernel(root string) (image, modulesDir string, err error) {
	k, err := findKernel(root)
	return k.image, k.modulesDir, err
}
