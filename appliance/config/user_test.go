package config

import (
	"strings"
	"testing"
)

// alices is the hash of Alice's password "correct horse", computed by an independent program.
const alices = "pbkdf2-sha256:1000:MDEyMzQ1Njc4OWFiY2RlZg:cBg8D2DungRB9k76szThf5ehfyBz991ay6PT8Srwk4M"

func TestLogIn(t *testing.T) {
	bobs, err := hashPassword("battery staple", minRounds)
	if err != nil {
		t.Fatal(err)
	}
	site := Site{Users: []User{{Name: "alice", Role: "ENGINEER", Password: alices},
		{Name: "bob", Role: "VIEWER", Password: bobs}}}
	for _, c := range []struct{ name, password, role string }{
		{"alice", "correct horse", "ENGINEER"}, {"bob", "battery staple", "VIEWER"},
		{"bob", "correct horse", ""}, {"alice", "", ""}, {"eve", "correct horse", ""}, {"", "", ""},
	} {
		who, ok := site.LogIn(c.name, c.password)
		if ok != (c.role != "") || who.Role != c.role {
			t.Errorf("LogIn(%q, %q) = %+v, %v; want the role %q", c.name, c.password, who, ok, c.role)
		}
	}
}

func TestInvalidPasswordsAreRejected(t *testing.T) {
	for _, p := range []string{"short", strings.Repeat("x", 129), "schlüsselwort", "a\tb456789012"} {
		if _, err := HashPassword(p); err == nil {
			t.Errorf("HashPassword(%q) = nil; want an error", p)
		}
	}
}

func TestNoticeIsBoundedAndPrintable(t *testing.T) {
	for notice, want := range map[string]string{
		strings.Repeat("x, ", 20) + "x": "21 lines, at most 20",
		strings.Repeat("x", 201):        "201 bytes, at most 200",
		`"\e[2J"`:                       "unprintable character",
	} {
		text := strings.Replace(full, `"Authorised use only: all actions are recorded."`, notice, 1)
		if _, err := Parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("notice %.20s: Parse() = %v; want %q", notice, err, want)
		}
	}
}
