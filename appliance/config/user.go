package config

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// User is an account for the hosts' serial consoles and web pages. The API authenticates users with a certificate
// instead of a password. If an account has the name in the certificate, the account's role applies there too.
type User struct {
	// Name is the login name, the same as in the user's certificate. It has 1 to 32 of a-z, 0-9 and -. Required.
	Name string `yaml:"name"`
	// Role is the user's IEC 62351-8 role: VIEWER, OPERATOR, ENGINEER, INSTALLER, SECADM, SECAUD or RBACMNT. Required.
	Role string `yaml:"role"`
	// Password is the salted password hash that `bumpless user` writes. Required.
	Password string `yaml:"password"`
	// Signature is the CA's signature of the other fields, which `bumpless user` adds. An account without a valid
	// signature works at the consoles and the web page, but not for `bumpless user login`. Default none.
	Signature string `yaml:"signature"`
}

// maxUsers is the maximum number of console users.
const maxUsers = 64

// maxSignature is the maximum length of User.Signature.
const maxSignature = 128

func (c *checker) users(s Site) {
	c.must(len(s.Users) <= maxUsers, "$.users", "%d users, at most %d", len(s.Users), maxUsers)
	seen := map[string]string{}
	for i, p := range s.Users {
		at := fmt.Sprintf("$.users[%d]", i)
		c.must(name.MatchString(p.Name), at+".name", "%.60q: %s", p.Name, nameRule)
		c.unique(at+".name", "user", p.Name, seen)
		c.must(slices.Contains(roles, p.Role), at+".role", "%.60q, want one of %v", p.Role, roles)
		_, err := parseHash(p.Password)
		c.must(err == nil, at+".password", "%v", err)
		c.must(len(p.Signature) <= maxSignature, at+".signature", "%d characters, at most %d", len(p.Signature),
			maxSignature)
	}
}

// passwordHash is a parsed password hash. Its text form is pbkdf2-sha256:ROUNDS:SALT:KEY, with SALT and KEY in
// base64 (RFC 8018, PBKDF2 with HMAC-SHA-256).
type passwordHash struct {
	rounds    int
	salt, key []byte
}

const (
	hashScheme = "pbkdf2-sha256"
	// hashRounds is the PBKDF2 iteration count, which takes about 0.1 s on a server.
	hashRounds         = 600_000
	minRounds          = 1000
	maxRounds          = 10_000_000
	saltSize, keySize  = 16, sha256.Size
	minPassword, maxPW = 10, 128 // characters
)

func parseHash(text string) (h passwordHash, err error) {
	wrong := fmt.Errorf("want a hash that `bumpless user add` has written")
	parts := strings.Split(text, ":")
	if len(text) > 256 || len(parts) != 4 || parts[0] != hashScheme {
		return h, wrong
	}
	h.rounds, err = strconv.Atoi(parts[1])
	if err != nil || h.rounds < minRounds || h.rounds > maxRounds {
		return h, wrong
	}
	h.salt, err = base64.RawStdEncoding.DecodeString(parts[2])
	if err != nil || len(h.salt) != saltSize {
		return h, wrong
	}
	h.key, err = base64.RawStdEncoding.DecodeString(parts[3])
	if err != nil || len(h.key) != keySize {
		return h, wrong
	}
	return h, nil
}

// HashPassword returns a salted hash for User.Password. The password must have 10 to 128 printable ASCII characters.
func HashPassword(password string) (string, error) { return hashPassword(password, hashRounds) }

func hashPassword(password string, rounds int) (string, error) {
	if len(password) < minPassword || len(password) > maxPW {
		return "", fmt.Errorf("a password must have %d to %d characters; this one has %d", minPassword, maxPW,
			len(password))
	}
	if strings.ContainsFunc(password, func(r rune) bool { return r < ' ' || r > '~' }) {
		return "", fmt.Errorf(
			"a password must have only printable ASCII characters: not every terminal can send others")
	}
	salt := make([]byte, saltSize)
	rand.Read(salt) // documented never to fail
	key, err := pbkdf2.Key(sha256.New, password, salt, rounds, keySize)
	if err != nil {
		return "", fmt.Errorf("hash the password: %w", err)
	}
	encode := base64.RawStdEncoding.EncodeToString
	return fmt.Sprintf("%s:%d:%s:%s", hashScheme, rounds, encode(salt), encode(key)), nil
}

// unknownUser is checked in place of a user who does not exist, so that the time a login takes does not reveal
// which names are valid.
var unknownUser = User{
	Password: fmt.Sprintf("%s:%d:%s:%s", hashScheme, hashRounds, strings.Repeat("A", 22), strings.Repeat("A", 43)),
}

// User returns the user with that name, and whether there is one.
func (s Site) User(name string) (User, bool) {
	if i := slices.IndexFunc(s.Users, func(u User) bool { return u.Name == name }); i >= 0 {
		return s.Users[i], true
	}
	return User{}, false
}

// LogIn returns the user with that name and password, and whether there is one.
func (s Site) LogIn(name, password string) (User, bool) {
	who, known := s.User(name)
	if !known {
		who = unknownUser
	}
	h, err := parseHash(who.Password)
	if err != nil {
		return User{}, false // cannot happen with a validated configuration
	}
	key, err := pbkdf2.Key(sha256.New, password, h.salt, h.rounds, keySize)
	if err != nil || subtle.ConstantTimeCompare(key, h.key) != 1 || who.Name == "" {
		return User{}, false
	}
	return who, true
}
