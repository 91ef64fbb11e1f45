package qemu

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/flows/setup"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/refsite"
	"bumpless/appliance/testbed/repo"
)

// TestE2ETheTutorialWorks leaves out the drills, which take minutes.
func TestE2ETheTutorialWorks(t *testing.T) {
	if out := followTutorial(t, "--dry-run"); !strings.Contains(out, "guest main1 moves from") {
		t.Errorf("commission --dry-run plans no move of main1:\n%s", out)
	}
}

// TestE2ELongTheTutorialEndsWithAPassedReport answers no to the disruptive drills, as the page allows.
func TestE2ELongTheTutorialEndsWithAPassedReport(t *testing.T) {
	if out := followTutorial(t, ""); !strings.Contains(out, "acceptance of site north: PASSED") {
		t.Errorf("commission printed no verdict:\n%s", out)
	}
}

// followTutorial runs every command of the tutorial on three blank hosts, and returns the output of the last command.
//
// Flags answer the commands' questions. The hosts have no KVM, no hardware watchdog and no systemd. So they take their
// settings from the test bed's site file, and the test starts their daemons.
func followTutorial(t *testing.T, commissionFlags string) (last string) {
	page, err := os.ReadFile(repo.Path("appliance/docs/tutorial/first-site.md"))
	must(t, err)
	e2e.OnDisk(t) // the doctor reports a state folder on a tmpfs
	c := launchCluster(t, testBudget, testbed.DefaultTiming(), func(o *testbed.ClusterOptions) {
		o.Blank, o.Guests = true, nil
	})
	r := &tutorialReader{testCluster: c, laptop: filepath.Join(c.Options().Dir, "laptop"), commissionFlags: commissionFlags}
	must(t, os.Mkdir(r.laptop, 0o700))
	r.password = filepath.Join(r.laptop, "password")
	must(t, os.WriteFile(r.password, []byte(testbed.FirstPassword), 0o600))
	var all strings.Builder
	commands := 0
	for _, block := range regexp.MustCompile("(?ms)^```console\n(.*?)^```").FindAllStringSubmatch(string(page), -1) {
		for line := range strings.Lines(block[1]) {
			began := time.Now()
			prompt, command, _ := strings.Cut(strings.TrimSpace(line), " ")
			if host, onHost := strings.CutSuffix(prompt, "#"); onHost {
				r.onHost(host, command)
			} else {
				last = r.onLaptop(command)
				all.WriteString(last)
			}
			t.Logf("%s %s (%.1f s)\n%s", prompt, command, time.Since(began).Seconds(), last)
			commands++
		}
	}
	if commands != 7 {
		t.Errorf("the tutorial has %d commands; it promises seven", commands)
	}
	if want := "bay-1: PROTECTED (2 of 2)"; !strings.Contains(all.String(), want) {
		t.Errorf("no command printed %q", want)
	}
	return last
}

// tutorialReader follows the tutorial on a test bed.
type tutorialReader struct {
	*testCluster
	laptop          string // the working directory
	password        string // the path of a file
	commissionFlags string
	created         setup.Result // what `site create` has printed
}

// onHost runs `site create` or `site join`, and starts the daemon.
func (r *tutorialReader) onHost(host, command string) {
	if tokens := r.created.Tokens; len(tokens) == 2 {
		command = strings.NewReplacer("TOKEN2", tokens[1].Text, "TOKEN", tokens[0].Text).Replace(command)
	}
	args := strings.Fields(strings.TrimPrefix(command, "bumpless "))
	creates := args[1] == "create"
	if creates {
		args = append(args, "--user", testbed.FirstUser, "--password-file", r.password)
	}
	_, err := r.RunSetup(host, args...)
	must(r.t, err)
	must(r.t, r.StartDaemon(host))
	if creates {
		waitFor(r.t, "the tokens", func() bool {
			r.created, err = r.RunSetup(host, args...)
			must(r.t, err)
			return r.created.Outcome != setup.Prepared
		})
	}
}

// onLaptop runs a command in the test's own network, and returns its output.
func (r *tutorialReader) onLaptop(command string) string {
	ctx, cancel := context.WithTimeout(r.t.Context(), 10*time.Minute)
	defer cancel()
	switch words := strings.Fields(command); strings.Join(words[1:min(3, len(words))], " ") {
	case "protections": // make would compile, and write into the repository
		makefile, err := os.ReadFile(repo.Path("Makefile"))
		if err != nil || !strings.Contains(string(makefile), "\nprotections:") {
			r.t.Fatalf("the Makefile has no target for %q: %v", command, err)
		}
		cache := filepath.Dir(guestFile(r.t, "guest-vmlinuz"))
		must(r.t, refsite.WriteProtections(ctx, filepath.Join(r.laptop, "out/protections"), cache))
		return ""
	case "user login":
		command = fmt.Sprintf("%s --user %s --password-file %s --fingerprint %s",
			strings.Replace(command, "ADDRESS", r.created.Address, 1), testbed.FirstUser, r.password, r.created.Fingerprint)
	case "guest add":
		command += " --budget-ms 2000" // as the page advises without KVM
	case "site commission":
		command += " " + r.commissionFlags
	}
	cmd := exec.CommandContext(ctx, "bash", "-c", "exec "+command)
	cmd.Dir = r.laptop
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(r.Options().Binary)+":"+os.Getenv("PATH"),
		"BUMPLESS_CONFIG_DIR="+filepath.Join(r.laptop, "config"), "BUMPLESS_HOST_FILE="+filepath.Join(r.laptop, "none"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return string(out)
}
