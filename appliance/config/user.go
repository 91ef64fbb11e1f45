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

// User who logs in at the hosts' serial consoles. Over the network a certificate
// takes the place of the password.
type User struct {
	// Name, as in the person's certificate. Required.
	Name string `yaml:"name"`
	// Role of IEC 62351-8. Required.
	Role string `yaml:"role"`
	// Password as `bumpless pki password` prints it: a salted hash. Required.
	Password string `yaml:"password"`
}

// maxUsers bounds the list.
const maxUsers = 64

func (c *checker) users(s Site) {
	c.must(len(s.Users) <= maxUsers, "$.users", "%d users, at most %d", len(s.Users), maxUsers)
	seen := map[string]string{}
	for i, p := range s.Users {
		at := fmt.Sprintf("$.users[%d]", i)
		c.must(name.MatchString(p.Name), at+".name", "%.60q: %s", p.Name, nameRule)
		c.unique(at+".name", "person", p.Name, seen)
		c.must(slices.Contains(roles, p.Role), at+".role", "%.60q, want one of %v", p.Role, roles)
		_, err := parseHash(p.Password)
		c.must(err == nil, at+".password", "%v", err)
	}
}

// A password's hash is written as pbkdf2-sha256:ROUNDS:SALT:KEY, the last two in base64
// (RFC 8018, PBKDF2 with HMAC-SHA-256).
type passwordHash struct {
	rounds    int
	salt, key []byte
}

const (
	hashScheme = "pbkdf2-sha256"
	// hashRounds cost a server some 0.1 s.
	hashRounds         = 600_000
	minRounds          = 1000
	maxRounds          = 10_000_000
	saltSize, keySize  = 16, sha256.Size
	minPassword, maxPW = 10, 128 // characters
)

func parseHash(text string) (h passwordHash, err error) {
	wrong := fmt.Errorf("want the line that `bumpless pki password` prints")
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

// HashPassword returns what the site file has in the password's place.
func HashPassword(password string) (string, error) { return hashPassword(password, hashRounds) }

func hashPassword(password string, rounds int) (string, error) {
	if len(password) < minPassword || len(password) > maxPW {
		return "", fmt.Errorf("a password has %d to %d characters, this one %d", minPassword, maxPW, len(password))
	}
	if strings.ContainsFunc(password, func(r rune) bool { return r < ' ' || r > '~' }) {
		return "", fmt.Errorf("a password has ASCII letters, digits, signs and blanks only: not every terminal sends others")
	}
	salt := make([]byte, saltSize)
	rand.Read(salt) // never fails, by its contract
	key, err := pbkdf2.Key(sha256.New, password, salt, rounds, keySize)
	if err != nil {
		return "", fmt.Errorf("hash the password: %w", err)
	}
	encode := base64.RawStdEncoding.EncodeToString
	return fmt.Sprintf("%s:%d:%s:%s", hashScheme, rounds, encode(salt), encode(key)), nil
}

// nobody has the password of a name that is not in the list: looking for it takes as
// long as for one that is.
var nobody = User{Password: fmt.Sprintf("%s:%d:%s:%s", hashScheme, hashRounds, strings.Repeat("A", 22), strings.Repeat("A", 43))}

// LogIn finds the person with that name and password.
func (s Site) LogIn(name, password string) (User, bool) {
	who := nobody
	if i := slices.IndexFunc(s.Users, func(p User) bool { return p.Name == name }); i >= 0 {
		who = s.Users[i]
	}
	h, err := parseHash(who.Password)
	if err != nil {
		return User{}, false // the site file was checked
	}
	key, err := pbkdf2.Key(sha256.New, password, h.salt, h.rounds, keySize)
	if err != nil || subtle.ConstantTimeCompare(key, h.key) != 1 || who.Name == "" {
		return User{}, false
	}
	return who, true
}
