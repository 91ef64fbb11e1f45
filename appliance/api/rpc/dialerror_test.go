package rpc

import (
	"net/url"
	"strings"
	"syscall"
	"testing"

	"bumpless/appliance/api"
)

// The test constructs the permission error, because it may run as root, who can open any socket.
func TestSocketPermissionErrorText(t *testing.T) {
	c := NewLocalClient("/run/bumpless/api.sock")
	got := c.connectionError(api.GetStatus.Route,
		&url.Error{Op: "Post", URL: "http://bumpless/v1/status", Err: syscall.EACCES}).Error()
	if want := "only root may use /run/bumpless/api.sock: run as root, or pass --host NAME --cert FILE"; got != want {
		t.Errorf("connectionError(EACCES) = %q; want %q", got, want)
	}
}

func TestAbsentClientNamesHost(t *testing.T) {
	err := NewAbsentClient("host-z").try(api.GetStatus.Route)
	if err == nil ||
		!strings.HasPrefix(err.Error(), "status on host-z: that host is not in this host's configuration") {
		t.Errorf("status = %v; want host-z named, and no address", err)
	}
}
