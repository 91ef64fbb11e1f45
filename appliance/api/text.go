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

// UsageError reports that a user's input is wrong. A client finds it before it sends a request.
type UsageError struct{ Text string } // describes the correct usage

func (e *UsageError) Error() string { return e.Text }

// Misuse returns a *UsageError.
func Misuse(format string, args ...any) error { return &UsageError{fmt.Sprintf(format, args...)} }

// Size formats a byte count in MB (10^6 bytes).
func Size(bytes int64) string { return fmt.Sprintf("%.1f MB", float64(bytes)/1e6) }

// Milliseconds formats a duration with the precision that suits its size.
func Milliseconds(ms float64) string {
	if ms >= 10 {
		return fmt.Sprintf("%.0f ms", ms)
	}
	return fmt.Sprintf("%.2g ms", ms)
}
