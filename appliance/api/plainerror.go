package api

import (
	"regexp"
	"slices"
	"strings"
)

// goErrors matches the wording that the errors of Go's standard library add to a text: a timeout, a closed connection,
// a cancellation, and the names of operations and packages.
var goErrors = []struct {
	pattern *regexp.Regexp
	plain   string
}{
	{regexp.MustCompile(`(context deadline exceeded|i/o timeout)( \(Client\.Timeout[^)]*\))?`), "no answer in time"},
	{regexp.MustCompile(`(unexpected )?\bEOF\b`), "the data ended early"},
	{regexp.MustCompile(`use of closed network connection`), "the connection was closed"},
	{regexp.MustCompile(`\b(Get|Post) "[^"]*": `), ""},
	{regexp.MustCompile(`context canceled`), "interrupted"},
	{regexp.MustCompile(`\b(dial|read|write|listen) (tcp|udp|unix)\w* (\S+->)?`), ""},
	{regexp.MustCompile(`: ((connect|bind|read|write|tls|x509|net/http): )+`), ": "},
}

// PlainText returns text with the wording of Go's errors replaced by words for an operator. It works on text, because
// many errors come from other processes and hosts.
func PlainText(text string) string {
	for _, e := range goErrors {
		text = e.pattern.ReplaceAllString(text, e.plain)
	}
	return text
}

// ErrorText returns the text of err for an operator. Call it where an error becomes text that a user reads.
func ErrorText(err error) string { return PlainText(err.Error()) }

// ConnectionError wraps the error of a connection, or the joined errors of several. Its text is one plain line.
func ConnectionError(err error) error { return connectionError{err} }

type connectionError struct{ cause error }

func (e connectionError) Unwrap() error { return e.cause }
func (e connectionError) Error() string {
	const closed = "the connection was closed"
	text := PlainText(strings.NewReplacer("unexpected EOF", closed, "EOF", closed).Replace(e.cause.Error()))
	return strings.Join(slices.Compact(strings.Split(text, "\n")), "; ") // both LANs often fail in the same way
}
