package build

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/foxboron/go-uefi/efi/signature"
	"github.com/foxboron/go-uefi/efi/util"
	"github.com/foxboron/go-uefi/efivar"
)

// enrolled are the EFI variables that hold the Secure Boot keys. All three get the signer's certificate, so the release
// key also controls which other keys may be added.
var enrolled = []efivar.Efivar{efivar.Db, efivar.KEK, efivar.PK}

// signatureOwner is the GUID that marks Bumpless's entries in the firmware's signature lists.
const signatureOwner = "62756d70-6c65-7373-8000-766172730002"

// Enrollment returns, by variable name, the signed data that makes the firmware boot only programs signed by s. The
// data is generated once and cached in dir, because it contains a time stamp and images must be reproducible.
func (s *Signer) Enrollment(dir string) (map[string][]byte, error) {
	files := map[string][]byte{}
	for _, v := range enrolled {
		path := filepath.Join(dir, v.Name+".auth")
		b, err := os.ReadFile(path)
		if errors.Is(err, os.ErrNotExist) {
			if b, err = s.enrollment(v); err == nil {
				err = os.WriteFile(path, b, 0o644)
			}
		}
		if err != nil {
			return nil, fmt.Errorf("make the keys for Secure Boot: %w", err)
		}
		files[v.Name] = b
	}
	return files, nil
}

// certificates returns a signature list that contains only the signer's certificate.
func (s *Signer) certificates() (*signature.SignatureDatabase, error) {
	list := signature.NewSignatureDatabase()
	return list, list.Append(signature.CERT_X509_GUID, *util.StringToGUID(signatureOwner), s.cert.Raw)
}

func (s *Signer) enrollment(v efivar.Efivar) ([]byte, error) {
	list, err := s.certificates()
	if err != nil {
		return nil, err
	}
	_, signed, err := signature.SignEFIVariable(v, list, s.key, s.cert)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	signed.Marshal(&b)
	return b.Bytes(), nil
}
