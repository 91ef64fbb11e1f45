package control

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"bumpless/appliance/host/atomicfile"
	"bumpless/ha/replicated"
)

// ownTokens is a directory with one file for each unused token that this server has created. A server accepts no other
// token, because a hostile leader can add a token to the cluster state, change it, or make it unused again.
type ownTokens string

func (b *Backend) ownTokens() ownTokens {
	return ownTokens(filepath.Join(b.Config.Current().StateDir, "tokens"))
}

func (d ownTokens) file(hash string) string { return filepath.Join(string(d), filepath.Base(hash)) }

func tokenText(t replicated.Token) string {
	return fmt.Sprintf("%s %q %q %q %q\n", sealed(t.Hash, t.Role, t.Replaces, t.ExpiresAtMs), t.Seal, t.By.Name,
		t.By.Role, t.Account)
}

func (d ownTokens) add(t replicated.Token) error {
	err := os.MkdirAll(string(d), 0o700)
	if err == nil {
		err = atomicfile.Write(d.file(t.Hash), []byte(tokenText(t)), 0o600)
	}
	if err != nil {
		return fmt.Errorf("save the token: %w", err)
	}
	return nil
}

func (d ownTokens) remove(hash string) error {
	if err := os.Remove(d.file(hash)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// confirm reports whether t is as this server has created it. A used token admits no machine, so it needs no
// file.
func (d ownTokens) confirm(t replicated.Token) bool {
	saved, err := os.ReadFile(d.file(t.Hash))
	return t.UsedBy != "" || err == nil && string(saved) == tokenText(t)
}

// forgetSpent deletes the files of the tokens that were unused in prev, and are used or cancelled in state.
func (d ownTokens) forgetSpent(prev []replicated.Token, state replicated.State) (err error) {
	for _, was := range prev {
		if t, known := state.Token(was.Hash); was.UsedBy == "" && (!known || t.UsedBy != "") {
			err = errors.Join(err, d.remove(was.Hash))
		}
	}
	return err
}

// ForgetSpentTokens makes the use or the cancellation of this server's tokens final. It runs until ctx ends.
func (b *Backend) ForgetSpentTokens(ctx context.Context) {
	var before []replicated.Token
	for wait := b.Loop.NewWait(); wait(ctx, 2*time.Second); {
		now := b.Loop.State()
		if err := b.ownTokens().forgetSpent(before, now); err != nil {
			b.Log.Warn("cannot delete the file of a token that is used or cancelled", "error", err)
		}
		before = now.Tokens
	}
}
