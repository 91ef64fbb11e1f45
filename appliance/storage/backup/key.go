package backup

import (
	"errors"
	"fmt"
	"strings"

	"filippo.io/age"
)

// NewKey returns the text of a new key file, in the format of age-keygen, and its public key.
func NewKey() (file, public string, err error) {
	key, err := age.GenerateX25519Identity()
	if err != nil {
		return "", "", fmt.Errorf("create a backup key: %w", err)
	}
	public = key.Recipient().String()
	return fmt.Sprintf("# public key: %s\n%s\n", public, key), public, nil
}

// Key holds the private keys that decrypt backups. The zero Key reads local backups.
type Key struct{ identities []age.Identity }

// MaxKeyBytes is the maximum size of a key file.
const MaxKeyBytes = 16 << 10

// ParseKey parses a key file. Its error contains no part of the text.
func ParseKey(text string) (Key, error) {
	if len(text) <= MaxKeyBytes {
		if identities, err := age.ParseIdentities(strings.NewReader(text)); err == nil {
			return Key{identities}, nil
		}
	}
	return Key{}, errors.New("the backup key is invalid: want the file that `bumpless backup keygen` has written")
}

func parseRecipients(public []string) (list []age.Recipient, err error) {
	for i, text := range public {
		r, err := age.ParseX25519Recipient(text)
		if err != nil {
			return nil, fmt.Errorf("backup.public_keys[%d] is invalid: copy it again from its key file", i)
		}
		list = append(list, r)
	}
	if len(list) == 0 {
		return nil, errors.New("backup.public_keys is empty: run `bumpless backup keygen FILE`, and add its output")
	}
	return list, nil
}
