package bumpless

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
)

// vocabulary lists terms that the project does not use, each with its replacement.
var vocabulary = []struct{ avoid, use string }{
	{`hear|hears|heard|hearing|unheard|deaf`, "receive, received, last seen"},
	{`say|says|said|saying`, "report, return, print; to a user: run, pass, set"},
	{`tell|tells|told`, "reports whether, notify, a callback on..."},
	{`anew`, "restart, recreate, again"},
	{`asks? back`, "ask for confirmation"},
	{`mends?|mended`, "fix"},
	{`a person|somebody|nobody|whoever`, "user, operator, caller; or name the component"},
	{`(own|kernel's|host's|person's|wrong|without) words?`, "report, statement, heartbeat"},
	{`orders|ordered (to|it|by)|an order|the order`, "request, command, action"},
	{`(into|enters?|entered|begin|begins|begun) the (site's )?log`, "propose, commit; bootstrap the cluster"},
	{`judges?|judged`, "evaluate, validate, check"},
	{`deserted`, "orphaned"},
	{`conductor|conducts?|conducted`, "coordinator, runner, run"},
	{`strike`, "inject a fault"},
	{`insists?|insisted`, "force"},
	{`landscape`, "generation"},
	{`held still|holds? \w+ still`, "freeze, frozen"},
	{`stands? in for|stood in`, "standby for, failover pair"},
	{`is whole|are whole|not whole|disks whole`, "complete, in sync, healthy"},
	{`takes? part`, "joins, is a member"},
	{`upkeep|habits`, "maintenance; input normalization"},
	{`trouble`, "error, fault"},
	{`waiting period`, "failover delay"},
	{`a look|looks? at|looked`, "poll, check, read"},
}

// TestVocabulary checks file names, identifiers, comments, strings and pages. Only this file is exempt.
func TestVocabulary(t *testing.T) {
	t.Parallel()
	var patterns []*regexp.Regexp
	var all []string
	for _, v := range vocabulary {
		patterns, all = append(patterns, regexp.MustCompile(`^(`+v.avoid+`)$`)), append(all, v.avoid)
	}
	avoided := regexp.MustCompile(`\b(` + strings.Join(all, "|") + `)\b`)
	// The expression is slow, so it reads only the lines that have one of its words.
	notLetter := func(r rune) bool { return r < 'a' || r > 'z' }
	listed := map[string]bool{}
	for word := range strings.FieldsFuncSeq(strings.Join(all, "|"), notLetter) {
		if len(word) > 1 && word != "the" { // no term consists of these alone
			listed[word], listed[strings.TrimSuffix(word, "s")] = true, true
		}
	}
	for _, path := range sources(t, ".go", ".md", ".sh", ".tmpl", ".yaml", ".service", ".slice", "Makefile") {
		if path == "vocabulary_test.go" {
			continue
		}
		// Line 0 is the file's name.
		for n, line := range strings.Split(path+"\n"+read(t, path), "\n") {
			words := splitIdentifiers(line)
			if !slices.ContainsFunc(strings.FieldsFunc(words, notLetter), func(w string) bool { return listed[w] }) {
				continue
			}
			for _, found := range avoided.FindAllString(words, -1) {
				for i, p := range patterns {
					if p.MatchString(found) {
						t.Errorf("%s:%d: %q: rewrite the sentence with: %s", path, n, found, vocabulary[i].use)
					}
				}
			}
		}
	}
}

// splitIdentifiers returns the line in lower case, with spaces between the words of its identifiers.
func splitIdentifiers(line string) string {
	var b strings.Builder
	var last rune
	for _, r := range strings.ReplaceAll(line, "_", " ") {
		if unicode.IsUpper(r) && (unicode.IsLower(last) || unicode.IsDigit(last)) {
			b.WriteByte(' ')
		}
		b.WriteRune(unicode.ToLower(r))
		last = r
	}
	return b.String()
}
