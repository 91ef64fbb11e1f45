package rbd

import (
	"fmt"
	"net"
	"regexp"
	"strings"
)

// Prefix of a disk's path that names an image of Ceph, as in QEMU's own file names.
const Prefix = "rbd:"

// Image of a pool.
type Image struct {
	Pool, Namespace, Name string // Namespace is "" for the pool's own images
	// User without "client."; "" for Ceph's standard, admin.
	User string
	// Monitors as HOST:PORT; none for those of /etc/ceph/ceph.conf.
	Monitors []string
}

// Is tells whether a disk's path names an image of Ceph.
func Is(path string) bool { return strings.HasPrefix(path, Prefix) }

// Names that need no quotes in any of QEMU's notations. Ceph's own limit of a name is 4096 bytes.
var (
	name    = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,95}$`)
	monitor = regexp.MustCompile(`^(\[[0-9a-fA-F:.]{2,45}\]|[A-Za-z0-9][A-Za-z0-9.-]{0,252}):[0-9]{1,5}$`)
)

// Parse a disk's path, rbd:POOL/IMAGE or rbd:POOL/NAMESPACE/IMAGE, with the user and the
// monitors that its definition has.
func Parse(path, user string, monitors []string) (Image, error) {
	parts := strings.Split(strings.TrimPrefix(path, Prefix), "/")
	i := Image{User: user, Monitors: monitors}
	switch {
	case !Is(path) || len(parts) < 2 || len(parts) > 3:
		return Image{}, fmt.Errorf("%.200q, want rbd:POOL/IMAGE or rbd:POOL/NAMESPACE/IMAGE", path)
	case len(parts) == 3:
		i.Namespace = parts[1]
	}
	i.Pool, i.Name = parts[0], parts[len(parts)-1]
	for _, part := range parts {
		if !name.MatchString(part) {
			return Image{}, fmt.Errorf("%.200q: pools, namespaces and images have names of a-z, A-Z, 0-9, _, . and -, and at most 96 characters", path)
		}
	}
	if user != "" && !name.MatchString(user) {
		return Image{}, fmt.Errorf("%.200q is no user of Ceph: want the part behind \"client.\"", user)
	}
	for _, m := range monitors {
		if !monitor.MatchString(m) {
			return Image{}, fmt.Errorf("%.200q is no monitor of Ceph: want HOST:PORT, such as 10.1.0.9:6789", m)
		}
	}
	return i, nil
}

// File is the image as a node of QEMU's block layer: qapi/block-core.json, BlockdevOptionsRbd.
func (i Image) File() map[string]any {
	file := map[string]any{"driver": "rbd", "pool": i.Pool, "image": i.Name}
	if i.Namespace != "" {
		file["namespace"] = i.Namespace
	}
	if i.User != "" {
		file["user"] = i.User
	}
	var servers []map[string]string
	for _, m := range i.Monitors {
		if host, port, err := net.SplitHostPort(m); err == nil { // else Parse would have refused it
			servers = append(servers, map[string]string{"host": host, "port": port})
		}
	}
	if servers != nil {
		file["server"] = servers
	}
	return file
}

// Keyring is the file in which librados looks for the user's key.
func (i Image) Keyring() string {
	user := i.User
	if user == "" {
		user = "admin"
	}
	return "/etc/ceph/ceph.client." + user + ".keyring"
}

func (i Image) String() string {
	if i.Namespace != "" {
		return i.Pool + "/" + i.Namespace + "/" + i.Name
	}
	return i.Pool + "/" + i.Name
}
