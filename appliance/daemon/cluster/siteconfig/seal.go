package siteconfig

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/identity/pki"
	"bumpless/ha/replicated"
)

const (
	purpose = "configuration"
	// sealInterval separates the checks of the seal's certificate.
	sealInterval = 2 * time.Second
	// alarmAfter is how long a state may be unverified without an alarm. That is normal while a host replays the Raft
	// log, and until a server has signed a recovered log.
	alarmAfter = 8 * time.Second
	// maxEra keeps a forged incarnation from overflowing statement.Era.
	maxEra = 1 << 62
)

// Keys signs with this host's key, and verifies the signatures of hosts. A trust.Store implements it.
type Keys interface {
	Sign(purpose string, message []byte) (pki.HostSignature, error)
	Verify(purpose string, message []byte, signature pki.HostSignature) (*x509.Certificate, error)
}

// seal is the content of replicated.Config.Seal.
type seal struct {
	Statement json.RawMessage   `json:"statement"`
	Signature pki.HostSignature `json:"signature"`
}

// statement is what a server signs. It is never modified in place.
type statement struct {
	Site string `json:"site"`
	Log  string `json:"log"`
	// Era and Revision order the statements of a site. Era grows whenever the revisions begin again or go back, as
	// after a recovery. Only a signer sets it, so a leader cannot pass an old statement off as a recovery.
	Era      uint64 `json:"era"`
	Revision uint64 `json:"revision"`
	// Content is the hash of the settings and the guests, and Numbers is the hash of the numbers.
	Content string `json:"content"`
	Numbers string `json:"numbers"`
	// Earlier has the Content of the revisions to which a user can roll back.
	Earlier map[uint64]string `json:"earlier,omitempty"`
	// Running has the hashes of the older definitions that guests may still run with.
	Running []string `json:"running,omitempty"`
}

func (st statement) encode() []byte {
	b, _ := json.Marshal(st) // it has only strings and numbers
	return b
}

func (st statement) compare(o statement) int {
	return cmp.Or(cmp.Compare(st.Era, o.Era), cmp.Compare(st.Revision, o.Revision))
}

func (st statement) covers(t texts) bool {
	return st.Content == t.content() && st.Numbers == hash(t.numbers)
}

func (st statement) mayRun(guest, definition string) bool {
	return slices.Contains(st.Running, hash(guest, definition))
}

// texts is a configuration as the Raft log stores it.
type texts struct {
	settings, numbers string
	guests            map[string]string
}

func textsOf(state replicated.State) texts {
	t := texts{state.Config.Settings, state.Config.Numbers, map[string]string{}}
	for name, g := range state.Guests {
		t.guests[name] = g.Definition
	}
	return t
}

// textsAfter returns the configuration that c makes of state.
func textsAfter(state replicated.State, c *replicated.SetConfig) texts {
	t := textsOf(state)
	t.settings, t.numbers = cmp.Or(c.Settings, t.settings), cmp.Or(c.Numbers, t.numbers)
	for _, name := range c.Remove {
		delete(t.guests, name)
	}
	for _, d := range c.Define {
		t.guests[d.Name] = d.Definition
	}
	return t
}

func (t texts) content() string {
	parts := []string{t.settings}
	for _, name := range slices.Sorted(maps.Keys(t.guests)) {
		parts = append(parts, name, t.guests[name])
	}
	return hash(parts...)
}

func hash(parts ...string) string {
	h := sha256.New()
	for _, p := range parts {
		fmt.Fprintf(h, "%d:%s", len(p), p)
	}
	return base64.RawStdEncoding.EncodeToString(h.Sum(nil))
}

// open returns the statement in the seal of state, if a server of this site has signed it for that configuration.
func (s *Store) open(state replicated.State) (st statement, _ error) {
	var sealed seal
	if text := state.Config.Seal; len(text) > replicated.MaxSettings || json.Unmarshal([]byte(text), &sealed) != nil {
		return st, errors.New("it has no signature")
	}
	signer, err := s.Keys.Verify(purpose, sealed.Statement, sealed.Signature)
	if err != nil {
		return st, err
	}
	// A certificate of an offline CA does not name the role. A new host replays revisions that lack later servers, so
	// the configuration with which it has started counts too.
	name := signer.Subject.CommonName
	if !pki.IsServer(signer) && !slices.Contains(append(s.Applied().Servers(), s.started.Servers()...), name) {
		return st, fmt.Errorf("its signer %.64q is not known as a server", name)
	}
	if err := json.Unmarshal(sealed.Statement, &st); err != nil {
		return st, err
	}
	if st.Site != s.started.Site || st.Revision != state.Config.Revision || !st.covers(textsOf(state)) {
		return st, fmt.Errorf("host %s has signed another configuration", name)
	}
	return st, nil
}

// sign sets the seal of c, which takes state to the given revision. last is the newest statement that this host has
// verified. The caller must have verified each text of state that c does not replace.
func (s *Store) sign(last statement, state replicated.State, c *replicated.SetConfig, revision uint64) error {
	before, after := textsOf(state), textsAfter(state, c)
	st := statement{
		Site: s.started.Site, Log: state.Site.ID, Era: last.Era, Revision: revision,
		Content: after.content(), Numbers: hash(after.numbers), Earlier: map[uint64]string{},
	}
	if st.Log != last.Log || revision < last.Revision || revision == last.Revision && !last.covers(after) {
		st.Era++
	}
	st.Era = max(st.Era, min(state.Site.Incarnation, maxEra))
	maps.Copy(st.Earlier, last.Earlier)
	verified := last.Content == before.content()
	if st.Earlier[last.Revision] = last.Content; verified {
		st.Earlier[state.Config.Revision] = last.Content
	}
	maps.DeleteFunc(st.Earlier, func(r uint64, _ string) bool {
		return r == 0 || r >= revision || revision-r > replicated.MaxConfigHistory
	})
	for _, name := range slices.Sorted(maps.Keys(state.Guests)) {
		g := state.Guests[name]
		if last.mayRun(name, g.Running) {
			st.Running = append(st.Running, hash(name, g.Running))
		}
		if verified && g.Definition != after.guests[name] {
			st.Running = append(st.Running, hash(name, g.Definition))
		}
	}
	sealed := seal{Statement: st.encode()}
	var err error
	if sealed.Signature, err = s.Keys.Sign(purpose, sealed.Statement); err != nil {
		return fmt.Errorf("sign the configuration: %w", err)
	}
	text, err := json.Marshal(sealed)
	c.Seal = string(text)
	return err
}

// Seal signs c, a change of the configuration that Newest has returned. Call it after the last change of c.
func (s *Store) Seal(c *replicated.SetConfig) error {
	e := s.evaluation()
	if e.doubt != nil || e.state.Config.Revision != c.Base {
		return &replicated.Refusal{Code: replicated.Stale, Text: "the configuration has just changed: repeat the command"}
	}
	return s.sign(e.statement, e.state, c, c.Base+1)
}

// Overwrite is like Seal for a change from Applied to next. It extends c, so that nothing of an unverified
// configuration remains.
func (s *Store) Overwrite(c *replicated.SetConfig, next config.Site) error {
	e, all := s.evaluation(), Command(config.Site{}, next)
	all.Base, all.Comment = e.state.Config.Revision, c.Comment
	for i, d := range all.Define {
		if k := slices.IndexFunc(c.Define, func(own replicated.DefineGuest) bool { return own.Name == d.Name }); k >= 0 {
			all.Define[i] = c.Define[k]
			continue
		}
		all.Define[i].WantRunning = false // if the guest was removed, nothing shows which images are the newest
		if runs := e.state.Guests[d.Name].Runs(); !e.statement.mayRun(d.Name, runs) {
			all.Define[i].SameHardwareAs = runs // no instance was started with an unverified definition
		}
	}
	for _, name := range slices.Sorted(maps.Keys(e.state.Guests)) {
		if _, stays := next.Guest(name); !stays {
			all.Remove = append(all.Remove, name)
		}
	}
	*c = *all
	return s.sign(e.statement, e.state, c, c.Base+1)
}

// KeepSealed raises an alarm while the cluster state is not verified. On a server, it also signs a verified
// configuration again if other hosts could not verify it, as after a recovery, a renewal, or the signer's removal. It
// runs until ctx ends.
func (s *Store) KeepSealed(ctx context.Context, raft Raft, submit func(context.Context, replicated.Command) error) {
	for fine := time.Now(); clock.Tick(ctx, sealInterval); {
		e, hasLeader := s.evaluation(), raft.Leader() != ""
		// A host without a leader may have replayed only a part of its Raft log.
		if e.problem() == nil || !hasLeader && !supersedes(e.state, s.saved()) {
			fine = time.Now()
			s.o.Alarms.Set("config/seal")
		} else if time.Since(fine) >= alarmAfter {
			s.o.Alarms.Set("config/seal", api.NewAlarm(api.AlarmConfigUnsigned, api.Subject{}, e.problem().Error()))
		}
		if c := s.reseal(e); c != nil && hasLeader {
			if err := submit(ctx, replicated.Command{SetConfig: c}); err != nil {
				s.o.Log.Info("cannot commit a new signature of the configuration", "error", err)
			}
		}
	}
}

// reseal returns the command that replaces an outdated seal, or nil.
func (s *Store) reseal(e evaluation) *replicated.SetConfig {
	state := e.state
	if e.problem() != nil || state.Config.Revision == 0 || !slices.Contains(s.Applied().Servers(), s.o.Self) {
		return nil
	}
	if st, err := s.open(state); err == nil && st.compare(e.statement) >= 0 && st.Log == state.Site.ID &&
		st.Era >= min(state.Site.Incarnation, maxEra) {
		return nil
	}
	c := &replicated.SetConfig{Base: state.Config.Revision}
	err := s.sign(e.statement, state, c, c.Base)
	if state.Config.Seal = c.Seal; err == nil {
		_, err = s.open(state) // a server whose own certificate is revoked must not fill the log
	}
	if err != nil {
		s.o.Log.Debug("cannot sign the configuration again", "error", err)
		return nil
	}
	return c
}
