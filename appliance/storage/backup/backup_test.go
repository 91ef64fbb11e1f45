package backup

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"

	"bumpless/appliance/config"
	"bumpless/appliance/evidence"
	"bumpless/appliance/identity/pki"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a CA with one host, a backup key and a directory.
type site struct {
	t      *testing.T
	dir    string
	store  Store
	trust  Trust
	signer *evidence.Signer
	key    Key
	public []string
}

func newSite(t *testing.T) *site {
	s, keys := &site{t: t, dir: t.TempDir(), trust: Trust{Site: "north"}}, t.TempDir()
	ca, err := pki.Init(keys, "north")
	must(t, err)
	must(t, ca.Host("host-a"))
	s.signer, err = evidence.LoadSigner(keys+"/host-a.crt", keys+"/host-a.key")
	must(t, err)
	s.trust.Authority, err = evidence.Authority(keys + "/ca.crt")
	must(t, err)
	s.newKey()
	s.store, err = OpenDir(s.dir)
	must(t, err)
	t.Cleanup(func() { s.store.Close() })
	return s
}

func (s *site) newKey() {
	text, public, err := NewKey()
	must(s.t, err)
	s.key, err = ParseKey(text)
	must(s.t, err)
	s.public = []string{public}
}

// write backs up one file, and keeps keep backups. It returns the backup and the bytes that it has added.
func (s *site) write(content []byte, keep int, lacks ...string) (*Backup, int64) {
	s.t.Helper()
	w, err := Begin(s.store, s.trust, "host-a", s.public)
	must(s.t, err)
	defer w.Close()
	must(s.t, w.AddBytes("disk", content))
	b, err := w.Commit(s.signer, []string{"vm"}, lacks)
	must(s.t, err)
	_, err = w.Prune(keep)
	must(s.t, err)
	return b, w.NewBytes
}

func (s *site) read(id string) ([]byte, error) {
	b, err := Find(s.store, s.trust, id, "")
	if err != nil {
		return nil, err
	}
	r, err := b.Decrypt(s.key)
	if err != nil {
		return nil, err
	}
	return r.ReadAll(s.t.Context(), "disk")
}

func (s *site) expect(id string, want []byte) {
	s.t.Helper()
	if got, err := s.read(id); err != nil || !bytes.Equal(got, want) {
		s.t.Errorf("backup %q has %d bytes, %v; want the %d bytes that were written", id, len(got), err, len(want))
	}
}

func (s *site) verify() error {
	b, err := Find(s.store, s.trust, "", "")
	if err != nil {
		return err
	}
	return b.Verify(s.t.Context(), func(Blob, bool) {})
}

// disk returns three chunks: 100 kB of random data and a secret, zeros, and a short one.
func disk() []byte {
	b := make([]byte, 2*ChunkBytes+100)
	rand.Read(b[:100_000])
	copy(b[2*ChunkBytes:], "a secret")
	return b
}

func TestBackupIsIncrementalAndEncrypted(t *testing.T) {
	s, first := newSite(t), disk()
	b, _ := s.write(first, 0)
	if len(b.Blobs) != 3 {
		t.Errorf("the backup has %d blobs; want two chunks and the list", len(b.Blobs))
	}
	second := slices.Clone(first)
	second[len(second)-1] = 1
	if _, added := s.write(second, 0); added > 2000 {
		t.Errorf("a change of the short chunk has added %d bytes; want at most 2000", added)
	}
	s.expect("1", first)
	s.expect("", second)
	files, _ := filepath.Glob(s.dir + "/data/*/*")
	for _, f := range files {
		if text, _ := os.ReadFile(f); !bytes.HasPrefix(text, []byte("age-encryption.org/v1\n")) {
			t.Errorf("%s is not encrypted", f)
		}
	}
	if bytes.Contains(b.Envelope.Payload, []byte(hash(first[2*ChunkBytes:])[:32])) {
		t.Error("the index has the hash of a chunk's content")
	}
	s.newKey()
	if _, err := s.read(""); err == nil || !strings.Contains(err.Error(), "another key") {
		t.Errorf("reading with another key = %v; want that named", err)
	}
	s.write(second, 0)
	s.expect("", second) // shares no blob that is encrypted for the old key
}

func TestEveryDamagedFileIsNoticedAndStoredAgain(t *testing.T) {
	for name, damage := range map[string]func(path string, b []byte) error{
		"truncated": func(path string, b []byte) error { return os.WriteFile(path, b[:len(b)-1], 0o600) },
		"extended":  func(path string, b []byte) error { return os.WriteFile(path, append(b, 'x'), 0o600) },
		"deleted":   func(path string, _ []byte) error { return os.Remove(path) },
		"changed": func(path string, b []byte) error {
			b[len(b)/4] ^= 1
			return os.WriteFile(path, b, 0o600)
		},
	} {
		for n := range 4 {
			s, content := newSite(t), disk()
			b, _ := s.write(content, 0)
			file := indexFile(b.ID)
			if n < len(b.Blobs) {
				file = blobFile(b.Blobs[n].Name)
			}
			text, err := os.ReadFile(filepath.Join(s.dir, file))
			must(t, err)
			must(t, damage(filepath.Join(s.dir, file), text))
			if _, err := s.read(""); err == nil || s.verify() == nil {
				t.Errorf("%s is %s: read = %v, Verify() = %v; want two errors", file, name, err, s.verify())
			}
			if n < len(b.Blobs) {
				s.write(content, 0)
				s.expect("", content)
			}
		}
	}
}

func TestForeignBackupIsNeitherTrustedNorDeleted(t *testing.T) {
	s, other, theirs := newSite(t), newSite(t), disk()
	other.store, other.public, other.key = s.store, s.public, s.key
	b, _ := other.write(theirs, 0)
	if _, err := s.read(""); err == nil || !strings.Contains(err.Error(), "another CA") {
		t.Errorf("reading a backup under another CA = %v; want it rejected", err)
	}
	s.write(disk(), 1)
	own, _ := s.write(disk(), 1)
	other.expect(b.ID, theirs)
	s.trust.Revoked = func(string, int64) bool { return true }
	if err := s.trust.Check(own); err == nil {
		t.Error("Check() accepts a revoked signer")
	}
	s.trust.Revoked = nil
	must(t, os.Rename(filepath.Join(s.dir, indexFile(own.ID)), filepath.Join(s.dir, indexFile("9-20300101T000000Z"))))
	if _, err := s.read(""); !errors.Is(err, ErrDamaged) {
		t.Errorf("reading a renamed backup = %v; want ErrDamaged", err)
	}
}

func TestIncompleteBackupsDoNotDisplaceCompleteOnes(t *testing.T) {
	s, good := newSite(t), disk()
	s.write(disk(), 1)
	s.write(good, 1)
	s.write(disk(), 1, "gateway")
	s.write(disk(), 1, "gateway")
	s.expect("", good)
	ids, _ := IDs(s.store)
	blobs, _ := dataFiles(s.store)
	if len(ids) != 2 || number(ids[0]) != 4 || number(ids[1]) != 2 || len(blobs) != 5 {
		t.Errorf("the store has %v and %d blobs; want backups 4 and 2, and 5 blobs", ids, len(blobs))
	}
}

func TestLockExcludesOtherHostsUntilItExpires(t *testing.T) {
	s := newSite(t)
	synctest.Test(t, func(t *testing.T) {
		begin := func(host string) error { _, err := Begin(s.store, s.trust, host, s.public); return err }
		must(t, begin("host-a"))
		must(t, begin("host-a")) // after a crash
		if err := begin("host-b"); err == nil || !strings.Contains(err.Error(), "host-a") {
			t.Errorf("Begin() beside another backup = %v; want its host named", err)
		}
		time.Sleep(lockExpiry)
		must(t, begin("host-b"))
	})
}

func TestServedDirectoryExposesOnlyBackups(t *testing.T) {
	s, content := newSite(t), disk()
	must(t, os.WriteFile(s.dir+"/backup.key", []byte("secret"), 0o600))
	here, there := net.Pipe()
	go Serve(there, s.store.(directory).Root, nil)
	remote, err := Connect(t.Context(), here)
	must(t, err)
	local := s.store
	s.store = remote
	s.write(disk(), 1)
	s.write(content, 1)
	s.expect("", content)
	for _, name := range []string{"backup.key", "data/../backup.key", "../backup.key"} {
		if _, err := remote.Read(name, 100); err == nil || remote.Write(name, nil) == nil ||
			remote.Remove(name) == nil {
			t.Errorf("the peer can access %s", name)
		}
	}
	remote.Close()
	s.store = local
	s.expect("", content)
}

// sftpServer serves the local file system to one login.
func sftpServer(t *testing.T, allowed Login) (address, fingerprint string) {
	own, err := NewLogin([]byte("server"))
	must(t, err)
	c := &ssh.ServerConfig{PublicKeyCallback: func(_ ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
		if strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key))) != allowed.String() {
			return nil, errors.New("unknown key")
		}
		return nil, nil
	}}
	c.AddHostKey(own.signer)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_, channels, _, err := ssh.NewServerConn(conn, c)
			if err != nil {
				continue
			}
			for offered := range channels {
				channel, requests, _ := offered.Accept()
				_ = (<-requests).Reply(true, nil)
				server, _ := sftp.NewServer(channel)
				_ = server.Serve()
			}
		}
	}()
	return l.Addr().String(), ssh.FingerprintSHA256(own.signer.PublicKey())
}

func TestSFTPServerIsAuthenticated(t *testing.T) {
	s, content := newSite(t), disk()
	login, _ := NewLogin([]byte("host-a"))
	stranger, _ := NewLogin([]byte("host-b"))
	address, fingerprint := sftpServer(t, login)
	at := config.SFTP{User: "north", Address: address, Dir: s.dir}
	_, err := Dial(t.Context(), at, "SHA256:other", login)
	if err == nil || !strings.Contains(err.Error(), fingerprint) {
		t.Errorf("Dial() with another fingerprint = %v; want the server's fingerprint named", err)
	}
	_, err = Dial(t.Context(), at, fingerprint, stranger)
	if err == nil || !strings.Contains(err.Error(), "backup logins") {
		t.Errorf("Dial() with an unknown login = %v; want the remedy named", err)
	}
	s.store.Close()
	s.store, err = Dial(t.Context(), at, fingerprint, login)
	must(t, err)
	s.write(disk(), 1)
	s.write(content, 1)
	s.expect("", content)
}

func FuzzIndex(f *testing.F) {
	const id = "1-20260101T000000Z"
	name := hash(nil)
	payload, _ := json.Marshal(Index{Version: Version, ID: id, Files: name, Blobs: []Blob{{Name: name, Bytes: 1}}})
	f.Add(payload)
	f.Fuzz(func(t *testing.T, payload []byte) {
		text, _ := json.Marshal(evidence.Envelope{PayloadType: payloadType, Payload: payload,
			Signatures: []evidence.Signature{{}}})
		if b, err := parseIndex(id, text); err == nil && !filepath.IsLocal(blobFile(b.Files)) {
			t.Errorf("parseIndex() accepts the blob %q", b.Files)
		}
	})
}

func FuzzFiles(f *testing.F) {
	f.Add([]byte(`[{"name":"a","bytes":1,"chunks":[{"offset":0,"blob":"` + hash(nil) + `"}]}]`))
	f.Fuzz(func(t *testing.T, text []byte) {
		files, _ := parseFiles(text)
		for _, file := range files {
			if !filepath.IsLocal(file.Name) || len(file.Chunks) > 0 && file.Chunks[0].Offset < 0 {
				t.Errorf("parseFiles() accepts %+v", file)
			}
		}
	})
}
