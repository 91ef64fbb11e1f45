package rbd

import (
	"fmt"
	"net"
	"regexp"
	"strings"
)

// Prefix marks a disk path as a Ceph image, as in QEMU's file name syntax.
const Prefix = "rbd:"

// Image identifies an RBD image and how to reach it.
type Image struct {
	Pool, Namespace, Name string // Namespace is "" for the pool's default namespace
	// User is the Ceph user without the prefix "client.", or "" for Ceph's default, admin.
	User string
	// Monitors lists the Ceph monitors as HOST:PORT. If it is empty, /etc/ceph/ceph.conf provides them.
	Monitors []string
}

// Is reports whether a disk path names a Ceph image.
func Is(path string) bool { return strings.HasPrefix(path, Prefix) }

// These patterns accept only names that need no quoting in any QEMU syntax. Ceph itself allows up to 4096 bytes.
var (
	name    = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,95}$`)
	monitor = regexp.MustCompile(`^(\[[0-9a-fA-F:.]{2,45}\]|[A-Za-z0-9][A-Za-z0-9.-]{0,252}):[0-9]{1,5}$`)
)

// Parse parses a disk path of the form rbd:POOL/IMAGE or rbd:POOL/NAMESPACE/IMAGE, and validates the Ceph user and
// monitors from the disk's definition.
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
			return Image{}, fmt.Errorf("%.200q: pools, namespaces and images have names of a-z, A-Z, 0-9, _, . and -, "+
				"and at most 96 characters", path)
		}
	}
	if user != "" && !name.MatchString(user) {
		return Image{}, fmt.Errorf("%.200q is not a valid Ceph user: want the part after \"client.\"", user)
	}
	for _, m := range monitors {
		if !monitor.MatchString(m) {
			return Image{}, fmt.Errorf("%.200q is not a valid Ceph monitor: want HOST:PORT, such as 10.1.0.9:6789", m)
		}
	}
	return i, nil
}

// File returns the options of the QEMU block node for the image (qapi/block-core.json, BlockdevOptionsRbd).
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
		if host, port, err := net.SplitHostPort(m); err == nil { // Parse has already validated the monitors
			servers = append(servers, map[string]string{"host": host, "port": port})
		}
	}
	if servers != nil {
		file["server"] = servers
	}
	return file
}

// Keyring returns the path of the file in which librados expects the user's key.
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
