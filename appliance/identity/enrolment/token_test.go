package enrolment

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func someToken(address string) Token {
	return NewToken(&x509.Certificate{}, "host-a", netip.MustParseAddr(address), true)
}

func TestATokenSurvivesTyping(t *testing.T) {
	for _, address := range []string{"10.1.0.1", "fd00::1"} {
		token := someToken(address)
		text := token.Text()
		if token.Server.Is4() && len(text) >= 60 {
			t.Errorf("the token has %d characters; want fewer than 60", len(text))
		}
		sloppy := strings.NewReplacer("-", " ", "0", "o", "1", "l").Replace(strings.ToLower(text))
		for _, typed := range []string{text, sloppy, strings.ReplaceAll(text, "-", "") + "\r\n"} {
			if got, err := ParseToken(typed); err != nil || got != token {
				t.Errorf("ParseToken(%q) = %v; want the token", typed, err)
			}
		}
	}
}

func TestEachTypingErrorIsRecognised(t *testing.T) {
	text := strings.ReplaceAll(someToken("10.1.0.1").Text(), "-", "")
	for i := range len(text) {
		typed := []string{text[:i] + text[i+1:]}
		if i > 0 {
			typed = append(typed, text[:i-1]+text[i:i+1]+text[i-1:i]+text[i+1:])
		}
		for _, c := range "0123456789ABCDEFGHJKMNPQRSTUVWXYZ?\n" {
			typed = append(typed, text[:i]+string(c)+text[i+1:])
		}
		for _, wrong := range typed {
			if _, err := ParseToken(wrong); wrong != text && !errors.Is(err, ErrMistyped) {
				t.Fatalf("ParseToken(%q) for %q = %v; want ErrMistyped", wrong, text, err)
			}
		}
	}
}

func TestFormattingHidesTheSecret(t *testing.T) {
	if a, b := fmt.Sprintf("%+v", someToken("10.1.0.1")), fmt.Sprintf("%+v", someToken("10.1.0.1")); a != b {
		t.Errorf("two tokens are formatted as %s and %s; want no difference", a, b)
	}
}

func FuzzParseToken(f *testing.F) {
	f.Add(someToken("10.1.0.1").Text())
	f.Add(someToken("fd00::1").Text())
	f.Add("2" + strings.Repeat("\n", 48) + "2")
	f.Fuzz(func(t *testing.T, text string) {
		token, err := ParseToken(text)
		if err != nil {
			return
		}
		if again, err := ParseToken(token.Text()); err != nil || again != token || !token.Server.IsValid() {
			t.Errorf("the token from %q does not survive a round trip: %v", text, err)
		}
	})
}
