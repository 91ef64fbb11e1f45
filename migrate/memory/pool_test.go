package memory

import "testing"

func TestPoolReturnsDistinctBuffers(t *testing.T) {
	var p Pool
	seen := map[*Page]bool{}
	for range 2*chunkSize + 3 {
		c := p.Get()
		if seen[c] || c[0] != 0 || c[len(c)-1] != 0 {
			t.Fatalf("buffer %d was returned before, or is not zero", len(seen))
		}
		seen[c] = true
		c[0], c[len(c)-1] = 1, 1
	}
	c := p.Get()
	p.Put(c)
	if again := p.Get(); again != c {
		t.Error("Get() did not reuse the buffer that Put returned")
	}
}
