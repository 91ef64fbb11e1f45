package luks

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"bumpless/image/tpm"
)

// metadata is the JSON metadata in a LUKS2 header (LUKS2 On-Disk Format Specification, 3).
type metadata struct {
	Keyslots map[string]json.RawMessage `json:"keyslots"`
	Tokens   map[string]json.RawMessage `json:"tokens"`
}

// token is the LUKS2 token that stores a sealed key in the header. Other programs ignore its type.
type token struct {
	Type     string   `json:"type"`
	Keyslots []string `json:"keyslots"`
	tpm.Sealed
}

const tokenType = "bumpless-tpm"

// recoverySlot is the key slot of the recovery key. All other slots hold TPM-sealed keys.
const recoverySlot = "0"

func read(device string) (m metadata, err error) {
	out, err := cryptsetup(nil, nil, "luksDump", "--dump-json-metadata", device)
	if err != nil {
		return m, err
	}
	if err := json.Unmarshal(out, &m); err != nil {
		return m, fmt.Errorf("read the header's metadata: %w", err)
	}
	return m, nil
}

// sealed returns the sealed keys, sorted by token ID. It skips the tokens of other programs.
func (m metadata) sealed() (list []tpm.Sealed) {
	for _, id := range slices.Sorted(maps.Keys(m.Tokens)) {
		var t token
		if json.Unmarshal(m.Tokens[id], &t) != nil || t.Type != tokenType {
			continue
		}
		if s, err := tpm.ParseSealed(m.Tokens[id]); err == nil {
			list = append(list, s)
		}
	}
	return list
}

func (m metadata) freeSlot() string {
	for i := 1; ; i++ {
		if _, used := m.Keyslots[strconv.Itoa(i)]; !used {
			return strconv.Itoa(i)
		}
	}
}

// removeSealed removes all keys but the recovery key.
func (m metadata) removeSealed(device string) error {
	for id := range m.Tokens {
		if _, err := cryptsetup(nil, nil, "token", "remove", "--token-id", id, device); err != nil {
			return err
		}
	}
	for slot := range m.Keyslots {
		if slot == recoverySlot {
			continue
		}
		if _, err := cryptsetup(nil, nil, "luksKillSlot", device, slot); err != nil {
			return err
		}
	}
	return nil
}
