package control

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/api"
)

func TestAFileIsSentInChunksAndTheLastOneIsFinal(t *testing.T) {
	for _, size := range []int{0, 1, chunkBytes, chunkBytes + 1, 2*chunkBytes + 7} {
		path := filepath.Join(t.TempDir(), "trace")
		if err := os.WriteFile(path, []byte(strings.Repeat("x", size)), 0o600); err != nil {
			t.Fatal(err)
		}
		sent, finals := 0, 0
		err := sendFile(path, func(l api.TraceLine) {
			if sent += len(l.Chunk); l.Final {
				finals++
			}
		})
		if err != nil || sent != size || finals != 1 {
			t.Errorf("%d bytes: %d sent, %d final lines, %v; want all of them, and 1", size, sent, finals, err)
		}
	}
}
