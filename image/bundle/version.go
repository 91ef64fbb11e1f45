package bundle

import (
	"cmp"
	"strconv"
	"strings"
)

// older reports whether version a is older than b. It compares the dot-separated numbers. A suffix after a dash marks a
// pre-release, so 1.2.0-rc1 is older than 1.2.0.
func older(a, b string) bool {
	aNumbers, aBefore, aIs := strings.Cut(a, "-")
	bNumbers, bBefore, bIs := strings.Cut(b, "-")
	as, bs := strings.Split(aNumbers, "."), strings.Split(bNumbers, ".")
	for i := range max(len(as), len(bs)) {
		if c := cmp.Compare(number(as, i), number(bs, i)); c != 0 {
			return c < 0
		}
	}
	if aIs != bIs {
		return aIs
	}
	return aBefore < bBefore
}

// number returns component i of a version, or 0 if it is missing or not numeric.
func number(parts []string, i int) int {
	if i >= len(parts) {
		return 0
	}
	n, _ := strconv.Atoi(parts[i])
	return n
}
