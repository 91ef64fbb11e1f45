package system

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/console"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/flows/setup"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/identity/enrolment"
	"bumpless/image/bundle"
)

// converse runs the console command `site create` or `site join`.
func (m *machine) converse(ctx context.Context, d console.Dialogue, args []string) error {
	return m.setUp(ctx, &newHost{out: d, words: append([]string{"site"}, args...), ask: d.Ask, askSecret: d.AskSecret})
}

// thenLogIn returns the commands of a machine without a site. Once `site create` or `site join` has made the
// machine a host,
// the consoles start again and ask for a login. That discards unsent output, so it must follow the audit entry, which
// can take longer than responseDelay.
func (m *machine) thenLogIn(commands []console.Command) []console.Command {
	for i, c := range commands {
		if !strings.HasPrefix(c.Use, "site ") {
			continue
		}
		commands[i] = c.Around(func(_ []string, run func() error) error {
			err := run()
			if _, _, noSite := loadSite(); noSite == nil {
				time.AfterFunc(responseDelay, m.endSessions)
			}
			return err
		})
	}
	return commands
}

// setUp runs the command of n.
func (m *machine) setUp(ctx context.Context, n *newHost) error {
	if m.problem != nil {
		return errors.New("the data partition is unusable, so the setup would be lost at the next boot")
	}
	if !m.settingUp.TryLock() {
		return errors.New("this machine is being set up already; `log` shows the progress")
	}
	defer m.settingUp.Unlock()
	n.m, n.release, n.answers = m, m.release, map[string]string{}
	return n.execute(ctx)
}

// execute runs the command line, and records the answers.
func (n *newHost) execute(ctx context.Context) error {
	ask := func(ctx context.Context, question string) (string, error) {
		answer, err := n.ask(ctx, question)
		answer = strings.TrimSpace(answer)
		n.answers[topicOf(question)] = answer
		return answer, err
	}
	err := console.Setup{
		Base: setup.Setup{Machine: n, HostFile: config.DefaultHostFile, Release: n.release, Ask: ask, Password: n.password},
		Path: storedFile, Flags: &n.flags,
	}.Run(ctx, n.out, n.words)
	if requests, _ := filepath.Glob(configDir + "/pki/*.csr"); err != nil && len(requests) == 1 { // the pattern is valid
		text, _ := os.ReadFile(requests[0]) // the error names the file
		fmt.Fprintf(n.out, "This host's request for an offline CA:\n%s", text)
	}
	return err
}

// storedFile returns the path at which `file NAME` stores a file.
func storedFile(name string) (string, error) {
	if !fileName.MatchString(name) {
		return "", errors.New("want the NAME with which `file NAME` has stored the file")
	}
	return filesDir + "/" + name, nil
}

// topicOf returns a question without its proposed answer, which may differ after a reboot.
func topicOf(question string) string {
	topic, _, _ := strings.Cut(question, " [")
	return strings.TrimSuffix(topic, ": ")
}

// password asks for the first user's password until it has been typed twice alike.
func (n *newHost) password(ctx context.Context) (string, error) {
	for range 3 {
		first, err := n.askSecret(ctx, "Password: ")
		if err != nil {
			return "", err
		}
		if second, err := n.askSecret(ctx, "Repeat password: "); err != nil || second == first {
			return first, err
		}
		fmt.Fprintln(n.out, "The passwords do not match.")
	}
	return "", errors.New("the passwords do not match; nothing was changed")
}

// pendingFile holds a pendingJoin while the machine reboots into the site's release.
const pendingFile = configDir + "/join.json"

// pendingJoin is a `site join` command with the user's answers. Its reader is another release, so only add fields.
type pendingJoin struct {
	Words   []string          `json:"words"`
	Answers map[string]string `json:"answers"`
}

// InstallRelease implements setup.Machine. It asks the questions of `site join` first, so that no user is needed
// after the reboot.
func (n *newHost) InstallRelease(ctx context.Context, token enrolment.Token, offer enrolment.Offer) error {
	differs := fmt.Sprintf("site %s runs release %s, and this machine runs %s", offer.Local.Site, offer.Release, n.release)
	if n.askSecret == nil || n.flags.DryRun || n.release != n.m.release {
		return fmt.Errorf("%s; `site join` installs the site's release first", differs)
	}
	version, _, _ := strings.Cut(offer.Release, " ") // the commit follows
	if version == runningVersion() {
		return fmt.Errorf("%s; two builds of one version cannot be installed together: write the site's image", differs)
	}
	if bundle.Older(version, runningVersion()) && !n.flags.Downgrade {
		return fmt.Errorf("%s: add --downgrade to install the older release, or update the site first", differs)
	}
	fmt.Fprintf(n.out, "The site runs version %s. This machine installs it before it joins.\n", version)
	rehearsal := *n
	rehearsal.release, rehearsal.words = offer.Release, append(slices.Clone(n.words), "--dry-run")
	if err := rehearsal.execute(ctx); err != nil {
		return err
	}
	if err := n.fetchRelease(ctx, token, version); err != nil {
		return fmt.Errorf("install version %s: %w; the token is not used up", version, err)
	}
	pending, _ := json.Marshal(pendingJoin{n.words, n.answers}) // it has only strings
	if err := errors.Join(showRecoveryKeyOnce(n.out), atomicfile.Write(pendingFile, pending, 0o600)); err != nil {
		return err
	}
	fmt.Fprintf(n.out, "Version %s is installed. This machine now reboots, and then joins by itself.\n", version)
	time.Sleep(responseDelay)
	return errors.Join(errors.New("cannot reboot: run `reboot`"), n.m.restartIdle())
}

// fetchRelease downloads the site's release and installs it like any other bundle.
func (n *newHost) fetchRelease(ctx context.Context, token enrolment.Token, version string) (err error) {
	f, err := os.OpenFile(bundleFile, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(bundleFile)) }()
	server := enrolment.Dial(token.Server.String())
	if err := download(f, n.out, func(offset int64) (api.ReleasePart, error) {
		return token.ReleasePart(ctx, server, offset)
	}); err != nil {
		return err
	}
	// The parts are not signed by the server, so an attacker in between could send another genuine release.
	if m, err := bundle.Peek(f); err != nil {
		return err
	} else if m.Version != version {
		return fmt.Errorf("the server has sent version %s", m.Version)
	}
	_, err = install(f, api.InstallRequest{Downgrade: n.flags.Downgrade})
	return err
}

// A join that resumes after a reboot is tried joinAttempts times, joinInterval apart.
const joinAttempts, joinInterval = 10, 15 * time.Second

// resumeJoin completes the join that InstallRelease has begun before the last boot, if there is such a join.
func (m *machine) resumeJoin(ctx context.Context) {
	var pending pendingJoin
	text, err := os.ReadFile(pendingFile)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	m.setupHint.Store(new("\nThis machine is completing `site join`; `log` shows the progress."))
	go func() {
		if err == nil {
			err = json.Unmarshal(text, &pending)
		}
		if err == nil {
			err = m.joinUnattended(ctx, pending)
		}
		m.log.Info("the join has ended", "error", errors.Join(err, os.Remove(pendingFile)))
		if m.setupHint.Store(nil); err != nil {
			m.setupHint.Store(new(fmt.Sprintf("\n`site join` has failed after the reboot: %v", err)))
		}
		m.endSessions()
	}()
}

func (m *machine) joinUnattended(ctx context.Context, pending pendingJoin) (err error) {
	e := trail.Entry{Category: trail.Configuration, Action: "console/site", Result: trail.Done, Origin: "after a reboot"}
	changes := watchSettings(false)
	recall := func(_ context.Context, question string) (string, error) {
		return pending.Answers[topicOf(question)], nil
	}
	for range joinAttempts {
		err = m.setUp(ctx, &newHost{out: m.logs, words: pending.Words, ask: recall})
		if _, _, noSite := loadSite(); err == nil || noSite == nil || !clock.Pause(ctx, joinInterval) {
			break
		}
	}
	if e.Changes = changes(); err != nil {
		e.Result = trail.Failed
	}
	m.enter(setupUser, e)
	return err
}
