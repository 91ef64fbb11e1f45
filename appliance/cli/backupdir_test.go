package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/evidence"
	"bumpless/appliance/identity/pki"
	"bumpless/appliance/storage/backup"
)

func TestBackupDirectoryIsReadWithoutASite(t *testing.T) {
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	i := install(t)
	t.Setenv("BUMPLESS_HOST_FILE", i.dir+"/missing.yaml")
	_, err := pki.Init(i.dir+"/other", "north")
	must(err, os.Mkdir(i.dir+"/nas", 0o700))
	store, err := backup.OpenDir(i.dir + "/nas")
	must(err)
	defer store.Close()
	signer, err := evidence.LoadSigner(i.dir+"/pki/host-a.crt", i.dir+"/pki/host-a.key")
	must(err)
	authority, err := evidence.Authority(i.dir + "/pki/ca.crt")
	must(err)
	_, public, err := backup.NewKey()
	must(err)
	w, err := backup.Begin(store, backup.Trust{Site: "north", Authority: authority}, "host-a", []string{public})
	must(err)
	defer w.Close()
	must(w.AddBytes("disk", []byte("data")))
	_, err = w.Commit(signer, []string{"gateway"}, nil)
	must(err)

	check := func(line string, succeeds bool, want string) {
		t.Helper()
		out, errs, status := i.enter("backup " + line + " --dir $D/nas")
		if (status == 0) != succeeds || !strings.Contains(out+errs, want) {
			t.Errorf("backup %s = %d, %q; want success = %v and %q", line, status, out+errs, succeeds, want)
		}
	}
	check("list", false, "--ca FILE")
	check("list --ca $D/pki/ca.crt", true, "gateway")
	check("list --ca $D/other/ca.crt", true, "UNUSABLE")
	check("verify --ca $D/pki/ca.crt", true, "passed; no record")
	check("verify --signed-by $D/other/ca.crt", false, "another CA")
	blobs, err := filepath.Glob(i.dir + "/nas/data/*/*")
	must(err, os.Truncate(blobs[0], 1))
	check("verify --ca $D/pki/ca.crt", false, "truncated")
}
