package api

import "fmt"

// Count returns n with a noun whose plural ends in "s", such as "1 file" or "2 files".
func Count[N ~int | ~int64 | ~uint32 | ~uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// DryRunText returns the response to a dry run, given the text that describes the result of the real request.
func DryRunText(result string) string {
	return "dry run: nothing was changed; the result would be: " + result
}
