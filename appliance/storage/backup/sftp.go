package backup

import (
	"context"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"

	"bumpless/appliance/config"
)

// remoteTimeout limits one operation of a remote Store. It allows a chunk to be sent at 120 kbit/s.
const remoteTimeout = 5 * time.Minute

// dialTimeout limits the login at an SFTP server.
const dialTimeout = 30 * time.Second

// Login is a host's SSH key for the backup server.
type Login struct{ signer ssh.Signer }

// NewLogin derives a Login from a secret of the host.
func NewLogin(secret []byte) (Login, error) {
	seed, err := hkdf.Key(sha256.New, secret, nil, "bumpless backup login", ed25519.SeedSize)
	if err != nil {
		return Login{}, err
	}
	signer, err := ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(seed))
	return Login{signer}, err
}

// String returns the public key, in the format of the file authorized_keys.
func (l Login) String() string {
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(l.signer.PublicKey())))
}

// Dial returns the Store on an SFTP server. fingerprint identifies the server's key, as `ssh-keygen -l` prints it.
// The Store is closed when ctx ends.
func Dial(ctx context.Context, at config.SFTP, fingerprint string, login Login) (Store, error) {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", at.Address)
	if err != nil {
		return nil, fmt.Errorf("connect to the backup server: %w", err)
	}
	defer time.AfterFunc(dialTimeout, func() { conn.Close() }).Stop()
	fail := func(err error) (Store, error) {
		conn.Close()
		return nil, fmt.Errorf("log in at the backup server %s: %w", at.Address, err)
	}
	trusted := false
	c, channels, requests, err := ssh.NewClientConn(conn, at.Address, &ssh.ClientConfig{
		User: at.User,
		Auth: []ssh.AuthMethod{ssh.PublicKeys(login.signer)},
		HostKeyAlgorithms: []string{
			ssh.KeyAlgoED25519, ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521, ssh.KeyAlgoRSASHA512,
			ssh.KeyAlgoRSASHA256,
		},
		HostKeyCallback: func(_ string, _ net.Addr, key ssh.PublicKey) error {
			if trusted = ssh.FingerprintSHA256(key) == fingerprint; !trusted {
				return fmt.Errorf("its %s key has the fingerprint %s: check that, and correct backup.server_key",
					key.Type(), ssh.FingerprintSHA256(key))
			}
			return nil
		},
	})
	if err != nil && trusted {
		err = fmt.Errorf("%w: add the output of `bumpless backup logins` to authorized_keys of user %s", err, at.User)
	}
	if err != nil {
		return fail(err)
	}
	client, err := sftp.NewClient(ssh.NewClient(c, channels, requests), sftp.UseConcurrentWrites(true))
	if err != nil {
		return fail(err)
	}
	if _, err := client.Stat(at.Dir); err != nil {
		return fail(fmt.Errorf("directory %s: %w", at.Dir, err))
	}
	return newRemote(ctx, client, conn, at.Dir), nil
}

// Connect returns the Store that Serve provides at the other end of conn. The Store is closed when ctx ends.
func Connect(ctx context.Context, conn io.ReadWriteCloser) (Store, error) {
	defer time.AfterFunc(dialTimeout, func() { conn.Close() }).Stop()
	client, err := sftp.NewClientPipe(conn, conn, sftp.UseConcurrentWrites(true))
	if err != nil {
		return nil, fmt.Errorf("open the backup directory: %w", err)
	}
	return newRemote(ctx, client, conn, "/"), nil
}

// remote is a Store that is accessed by SFTP.
type remote struct {
	client *sftp.Client
	conn   io.Closer
	dir    string
	stop   func() bool
}

func newRemote(ctx context.Context, client *sftp.Client, conn io.Closer, dir string) remote {
	return remote{client, conn, dir, context.AfterFunc(ctx, func() { conn.Close() })}
}

// watch closes the connection unless the returned function is called within remoteTimeout.
func (r remote) watch() func() bool { return time.AfterFunc(remoteTimeout, func() { r.Close() }).Stop }

func (r remote) Read(name string, limit int64) ([]byte, error) {
	defer r.watch()()
	f, err := r.client.Open(path.Join(r.dir, name))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return readAll(f, name, limit)
}

func (r remote) Write(name string, content []byte) error {
	defer r.watch()()
	if err := r.write(path.Join(r.dir, name), content); err != nil {
		var reason string // package sftp has the server's message only in the text of its error
		if _, unparsed := fmt.Sscanf(err.Error(), "sftp: %q", &reason); unparsed == nil && reason != "" {
			quoted := strconv.Quote(reason) // the server may send control characters
			return fmt.Errorf("write the backup: %.500s", quoted[1:len(quoted)-1])
		}
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

func (r remote) write(file string, content []byte) error {
	if err := r.client.MkdirAll(path.Dir(file)); err != nil {
		return err
	}
	f, err := r.client.OpenFile(file+partial, os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if _, can := r.client.HasExtension("fsync@openssh.com"); can && err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if _, can := r.client.HasExtension("posix-rename@openssh.com"); can {
		return r.client.PosixRename(file+partial, file)
	}
	_ = r.client.Remove(file) // only a lock exists already; the rename reports a failure
	return r.client.Rename(file+partial, file)
}

func (r remote) List(dir string) ([]fs.FileInfo, error) {
	defer r.watch()()
	list, err := r.client.ReadDir(path.Join(r.dir, dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	return list, nil
}

func (r remote) Remove(name string) error {
	defer r.watch()()
	return r.client.Remove(path.Join(r.dir, name))
}

func (r remote) Close() error {
	r.stop()
	return r.conn.Close()
}

// Serve gives the other end of conn access to the backups in dir, and to no other file, until conn is closed.
// If checkSpace is not nil, a blob is written only if it returns nil.
func Serve(conn io.ReadWriteCloser, dir *os.Root, checkSpace func() error) {
	h := served{directory{dir}, checkSpace}
	server := sftp.NewRequestServer(conn, sftp.Handlers{FileGet: h, FilePut: h, FileCmd: h, FileList: h})
	_ = server.Serve() // the client reports a lost connection
	server.Close()
}

// served handles the requests of SFTP.
type served struct {
	dir        directory
	checkSpace func() error
}

var servedName = regexp.MustCompile(`^/((backups|data|damaged|locks)(/[0-9A-Za-z][0-9A-Za-z.-]*){0,2})$`)

// local returns the name of a file in the Store. For any other file it returns "", which no operation accepts.
func local(file string) string {
	if m := servedName.FindStringSubmatch(file); m != nil {
		return m[1]
	}
	return ""
}

func (s served) Fileread(r *sftp.Request) (io.ReaderAt, error) { return s.dir.Open(local(r.Filepath)) }

func (s served) Filewrite(r *sftp.Request) (io.WriterAt, error) {
	if s.checkSpace != nil && strings.HasPrefix(r.Filepath, "/data/") {
		if err := s.checkSpace(); err != nil {
			return nil, err
		}
	}
	f, err := s.dir.OpenFile(local(r.Filepath), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	return syncedFile{f}, err
}

type syncedFile struct{ *os.File }

func (f syncedFile) Close() error { return errors.Join(f.Sync(), f.File.Close()) }

func (s served) Filecmd(r *sftp.Request) error {
	switch name := local(r.Filepath); r.Method {
	case "Mkdir":
		return s.dir.Mkdir(name, 0o700)
	case "Remove":
		return s.dir.Remove(name)
	case "Rename", "PosixRename":
		return s.dir.rename(name, local(r.Target))
	}
	return sftp.ErrSSHFxOpUnsupported
}

func (s served) Filelist(r *sftp.Request) (sftp.ListerAt, error) {
	if r.Method == "List" {
		list, err := s.dir.List(local(r.Filepath))
		return listing(list), err
	}
	info, err := s.dir.Stat(local(r.Filepath))
	return listing{info}, err
}

type listing []fs.FileInfo

func (l listing) ListAt(into []fs.FileInfo, offset int64) (int, error) {
	if offset >= int64(len(l)) {
		return 0, io.EOF
	}
	return copy(into, l[offset:]), nil
}
