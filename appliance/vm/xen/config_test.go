package xen

import (
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
)

func TestQuoteErrorNamesTheField(t *testing.T) {
	_, err := configuration(vm.Spec{Guest: config.Guest{Name: "g", Kernel: "/k", Cmdline: `a\b`}}, "x", nil)
	if err == nil || !strings.HasPrefix(err.Error(), "cmdline: ") {
		t.Errorf("configuration() = %v; want the field cmdline", err)
	}
}
