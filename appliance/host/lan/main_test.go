package lan_test

import (
	"os"
	"testing"

	"bumpless/appliance/testbed"
)

func TestMain(m *testing.M) {
	testbed.Enter() // addresses come and go in a network namespace of its own
	os.Exit(m.Run())
}
