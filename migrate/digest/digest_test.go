package digest

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"bumpless/migrate/stream"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The digest depends only on the newest content of every page. Older contents and the sequence of arrival do not
// matter.
func TestDigestUsesNewestContents(t *testing.T) {
	key, err := NewKey()
	must(t, err)
	h, err := NewHasher(key)
	must(t, err)
	contents := [][]byte{nil}
	for fill := byte(1); fill < 4; fill++ {
		contents = append(contents, bytes.Repeat([]byte{fill}, stream.PageSize))
	}
	const pages = 40
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 1))
		var last [pages]int
		history := make([]struct{ page, content int }, 300)
		for i := range history {
			history[i].page, history[i].content = random.IntN(pages), random.IntN(len(contents))
			last[history[i].page] = history[i].content
		}
		var long, short Sum
		var tags [pages]Tag
		for _, e := range history {
			is := h.Tag(0, uint64(e.page), contents[e.content])
			long.Replace(tags[e.page], is)
			tags[e.page] = is
		}
		for _, page := range random.Perm(pages) {
			short.Replace(Tag{}, h.Tag(0, uint64(page), contents[last[page]]))
		}
		if long != short {
			t.Fatalf("seed %d: %x after a long history, %x by the newest contents", seed, long.Bytes(), short.Bytes())
		}
		changed := random.IntN(pages)
		other := short
		other.Replace(tags[changed], h.Tag(0, uint64(changed), contents[(last[changed]+1)%len(contents)]))
		if other == short {
			t.Fatalf("seed %d: changing page %d did not change the digest", seed, changed)
		}
	}
}

func TestTagCoversContentAddressAndKey(t *testing.T) {
	one, err := NewHasher(make([]byte, 16))
	must(t, err)
	two, err := NewHasher(append(make([]byte, 15), 1))
	must(t, err)
	data := make([]byte, stream.PageSize)
	data[4095] = 1
	other := bytes.Clone(data)
	other[0] = 1
	tags := map[Tag]string{}
	for name, is := range map[string]Tag{
		"a page": one.Tag(0, 1, data), "another content": one.Tag(0, 1, other), "another index": one.Tag(0, 2, data),
		"another block": one.Tag(1, 1, data), "another key": two.Tag(0, 1, data), "zeros": one.Tag(0, 1, nil),
	} {
		if same, known := tags[is]; known {
			t.Errorf("%s and %s have the same tag", name, same)
		}
		tags[is] = name
	}
	if again := one.Tag(0, 1, bytes.Clone(data)); tags[again] != "a page" {
		t.Error("the same page has two tags")
	}
	if one.Tag(3, 9, nil) != (Tag{}) {
		t.Error("a zero page has a non-zero tag; want the zero tag, like untouched memory")
	}
	if _, err := NewHasher(make([]byte, 5)); err == nil {
		t.Error("NewHasher() of 5 bytes = nil; want an error")
	}
}

func TestContentHashIgnoresAddress(t *testing.T) {
	h, err := NewHasher(bytes.Repeat([]byte{3}, 16))
	must(t, err)
	a, b := bytes.Repeat([]byte{1}, stream.PageSize), bytes.Repeat([]byte{2}, stream.PageSize)
	of := func(block int, index uint64, data []byte) ContentHash {
		return h.Content(block, index, h.Tag(block, index, data))
	}
	if of(0, 1, a) != of(7, 1<<33, a) || of(0, 1, a) == of(0, 1, b) {
		t.Errorf("Content() = %x, %x, %x; want the first two the same", of(0, 1, a), of(7, 1<<33, a), of(0, 1, b))
	}
}
