package bridge_test

import (
	"os"
	"testing"

	"bumpless/appliance/testbed"
)

// TestMain runs the tests in their own network namespace, where they can create bridges.
func TestMain(m *testing.M) {
	testbed.Enter()
	os.Exit(m.Run())
}
