package enrolment

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"bumpless/appliance/api"
)

func TestAWrongAddressIsNamedAsTheCause(t *testing.T) {
	stranger := httptest.NewTLSServer(http.NotFoundHandler())
	defer stranger.Close()
	for address, want := range map[string]string{
		stranger.Listener.Addr().String(): "is not a Bumpless server",
		"host..a:7003":                    "use the server's IP address", // an invalid name causes no DNS query
	} {
		_, err := Client{address}.Call(t.Context(), api.GetLoginKey.Route, nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Call() to %s = %v; want %q", address, err, want)
		}
	}
}
