package firmwarestate

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/hpke"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/host/atomicfile"
	"bumpless/ha/replicated"
)

// Sealed content has this format:
//
//	1 byte             sealVersion
//	80 bytes, n times  the content key, encrypted for each of SealedFirmware.Readers with HPKE (RFC 9180)
//	the rest           a nonce, and the archive encrypted with the content key (AES-256-GCM)
const (
	sealVersion  = 1
	keyBytes     = 32
	wrappedBytes = 32 + keyBytes + 16 // the encapsulated key, the content key and its tag
	sealInfo     = "bumpless firmware state"
)

var kem = hpke.DHKEM(ecdh.X25519())

// errNotReader is the error of open if the state is not encrypted for the key.
var errNotReader = errors.New("the saved state is not encrypted for this server's key yet; " +
	"another server must be running to do that")

// Seal encrypts an archive made by firmware.State.Pack for the servers of s. An empty archive gives an empty result.
// Seal needs no private key, so it also works on the witness.
func Seal(s replicated.State, packed []byte) (replicated.SealedFirmware, error) {
	if len(packed) == 0 {
		return replicated.SealedFirmware{}, nil
	}
	sealed := replicated.SealedFirmware{Content: []byte{sealVersion}, Readers: s.FirmwareReaders()}
	if len(sealed.Readers) == 0 {
		return sealed, api.Refusef("missing-prerequisite",
			"no server has published its key for UEFI variables and TPM state yet: "+
				"repeat the command when `bumpless status` shows a leader and a server in service")
	}
	key := make([]byte, keyBytes)
	rand.Read(key)
	for _, reader := range sealed.Readers {
		wrapped, err := wrap(key, reader)
		if err != nil {
			return sealed, fmt.Errorf("encrypt for the key %s: %w", reader, err)
		}
		sealed.Content = append(sealed.Content, wrapped...)
	}
	aead, err := contentCipher(key)
	if err != nil {
		return sealed, err
	}
	sealed.Content = aead.Seal(sealed.Content, nil, packed, nil)
	return sealed, nil
}

func wrap(key []byte, reader string) ([]byte, error) {
	b, err := hex.DecodeString(reader)
	if err != nil {
		return nil, err
	}
	public, err := kem.NewPublicKey(b)
	if err != nil {
		return nil, err
	}
	return hpke.Seal(public, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(sealInfo), key)
}

// open returns the archive in f, or nil if f is empty. private may be nil.
func open(f replicated.SealedFirmware, private hpke.PrivateKey) ([]byte, error) {
	if len(f.Content) == 0 {
		return nil, nil
	}
	if private == nil || !slices.Contains(f.Readers, publicOf(private)) {
		return nil, errNotReader
	}
	body := 1 + len(f.Readers)*wrappedBytes
	if f.Content[0] != sealVersion || len(f.Content) < body {
		return nil, fmt.Errorf("the saved state has version %d and %d bytes: want version %d and at least %d bytes",
			f.Content[0], len(f.Content), sealVersion, body)
	}
	wrapped := f.Content[1+slices.Index(f.Readers, publicOf(private))*wrappedBytes:][:wrappedBytes]
	key, err := hpke.Open(private, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(sealInfo), wrapped)
	if err != nil {
		return nil, fmt.Errorf("decrypt the saved state: %w", err)
	}
	aead, err := contentCipher(key)
	if err != nil {
		return nil, err
	}
	return aead.Open(nil, nil, f.Content[body:], nil)
}

func contentCipher(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// publicOf returns the public key as it is in replicated.Host.FirmwareKey.
func publicOf(private hpke.PrivateKey) string { return hex.EncodeToString(private.PublicKey().Bytes()) }

// loadKey reads the private key at path. It creates a new key if the file is missing or has another size.
func loadKey(path string) (hpke.PrivateKey, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(b) != keyBytes {
		b = make([]byte, keyBytes)
		rand.Read(b)
		err = atomicfile.Write(path, b, 0o600)
	}
	if err != nil {
		return nil, err
	}
	return kem.NewPrivateKey(b)
}
