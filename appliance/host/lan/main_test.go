package lan_test

import (
	"os"
	"testing"

	"bumpless/appliance/testbed"
)

func TestMain(m *testing.M) {
	testbed.Enter() // the tests add and remove addresses, so they need their own network namespace
	os.Exit(m.Run())
}
