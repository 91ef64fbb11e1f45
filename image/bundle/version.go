package bundle

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// Older reports whether version a is older than b. It compares the dot-separated numbers. A suffix after a dash marks a
// pre-release, so 1.2.0-rc2 is older than 1.2.0-rc10 and 1.2.0. A suffix after a plus sign is ignored.
func Older(a, b string) bool {
	a, _, _ = strings.Cut(a, "+")
	b, _, _ = strings.Cut(b, "+")
	a, aSuffix, aIsPre := strings.Cut(a, "-")
	b, bSuffix, bIsPre := strings.Cut(b, "-")
	if c := compare(trailingZeros.ReplaceAllString(a, ""), trailingZeros.ReplaceAllString(b, "")); c != 0 {
		return c < 0
	}
	if aIsPre != bIsPre {
		return aIsPre
	}
	return compare(aSuffix, bSuffix) < 0
}

var (
	trailingZeros = regexp.MustCompile(`(\.0+)+$`)
	token         = regexp.MustCompile(`[0-9]+|[^0-9.]+`)
)

// compare compares a and b token by token: numbers by their value, and words as text.
func compare(a, b string) int {
	return slices.CompareFunc(token.FindAllString(a, -1), token.FindAllString(b, -1), func(a, b string) int {
		if strings.Trim(a+b, "0123456789") != "" {
			return cmp.Compare(a, b)
		}
		a, b = strings.TrimLeft(a, "0"), strings.TrimLeft(b, "0")
		return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
	})
}
