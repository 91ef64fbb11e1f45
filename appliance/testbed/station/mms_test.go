package station

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestDecodeObjectsToAMalformedPacket(t *testing.T) {
	g := Gateway{recorder: &recorder{}}
	g.recorder.record("O", []byte{3, 0, 0, 16, 2, 0xf0, 0x80, 1, 0, 1, 0, 0x61, 0x20, 0x30, 0x1e, 2})
	_, err := g.Decode(t.Context(), filepath.Join(t.TempDir(), "mms.pcap"))
	if err == nil || !strings.Contains(err.Error(), "Malformed") {
		t.Errorf("Decode() = %v; want an error for the truncated presentation PDU", err)
	}
}
