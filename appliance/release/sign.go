package main

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// The checksums have an OpenSSH signature (PROTOCOL.sshsig), because Linux, macOS and Windows include ssh-keygen, which
// verifies it. The namespace keeps the signature from being valid for anything else that the update key signs.
const (
	sumsFile    = "SHA256SUMS"
	signersFile = "allowed_signers"
	namespace   = "bumpless-release"
	keyType     = "ssh-ed25519"
)

// signFolder writes the checksums of the files in dir, their signature, and the public key.
func signFolder(dir string, key ed25519.PrivateKey) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var sums []byte
	for _, f := range files {
		sum, err := checksum(filepath.Join(dir, f.Name()))
		if err != nil {
			return err
		}
		sums = fmt.Appendf(sums, "%x  %s\n", sum, f.Name())
	}
	digest := sha512.Sum512(sums)
	const magic, version = "SSHSIG", "\x00\x00\x00\x01"
	signature := ed25519.Sign(key, []byte(magic+sshStrings(namespace, "", "sha512", string(digest[:]))))
	blob := magic + version + sshStrings(publicKey(key), namespace, "", "sha512", sshStrings(keyType, string(signature)))
	signers := fmt.Sprintf("bumpless %s %s\n", keyType, base64.StdEncoding.EncodeToString([]byte(publicKey(key))))
	return errors.Join(
		os.WriteFile(filepath.Join(dir, sumsFile), sums, 0o644),
		os.WriteFile(filepath.Join(dir, sumsFile+".sig"),
			pem.EncodeToMemory(&pem.Block{Type: "SSH SIGNATURE", Bytes: []byte(blob)}), 0o644),
		os.WriteFile(filepath.Join(dir, signersFile), []byte(signers), 0o644))
}

func checksum(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	h := sha256.New()
	_, err = io.Copy(h, f)
	return h.Sum(nil), err
}

// sshStrings encodes each value with its length (RFC 4251, section 5).
func sshStrings(values ...string) string {
	var b []byte
	for _, v := range values {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(v))), v...)
	}
	return string(b)
}

func publicKey(key ed25519.PrivateKey) string {
	return sshStrings(keyType, string(key.Public().(ed25519.PublicKey)))
}

// fingerprint returns the key's fingerprint as ssh-keygen prints it.
func fingerprint(key ed25519.PrivateKey) string {
	sum := sha256.Sum256([]byte(publicKey(key)))
	return "SHA256:" + base64.RawStdEncoding.EncodeToString(sum[:])
}
