// Command mutants measures how well the simulator detects bugs. It applies the mutations in list.go one at a time
// through a source overlay (overlay.go), and counts the seeds needed to detect each.
package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"bumpless/ha/sim"
)

// mutant is a source change that breaks one rule on purpose.
type mutant struct {
	name string // describes the bug
	file string // path relative to the module root
	is   string // original source text, which must occur exactly once in the file
	not  string // replacement text that breaks the rule
	why  string // the expected violation, or why there can be none
}

// verdict is the result of running one mutant.
type verdict struct {
	Name       string  `json:"name"`
	Found      bool    `json:"found"`
	Seeds      uint64  `json:"seeds"` // seeds run until the mutant was detected, or all seeds
	CPUSeconds float64 `json:"cpu_seconds"`
	Violation  string  `json:"violation,omitempty"`
}

func main() {
	only := flag.String("only", "", "run only the mutants whose name matches this regular expression")
	seeds := flag.Uint64("seeds", 20_000, "maximum number of seeds for each mutant")
	asJSON := flag.Bool("json", false, "print JSON")
	shards := flag.Int("shards", 1, "split the mutants into this many sets")
	shard := flag.Int("shard", 0, "run only this set, counted from 0")
	flag.Parse()
	if err := run(*only, *shard, max(*shards, 1), *seeds, *asJSON); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(only string, shard, shards int, seeds uint64, asJSON bool) error {
	wanted, err := regexp.Compile(only)
	if err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	dir, err := os.MkdirTemp("", "bumpless-mutants-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	program, err := build(".", dir, mutants)
	if err != nil {
		return err
	}
	var all []verdict
	found := 0
	for i, m := range mutants {
		if i%shards != shard || !wanted.MatchString(m.name) {
			continue
		}
		v, err := detect(program, i+1, m, seeds)
		if err != nil {
			return fmt.Errorf("%q: %w", m.name, err)
		}
		all = append(all, v)
		if v.Found {
			found++
		}
		if !asJSON {
			fmt.Println(v)
		}
	}
	if asJSON {
		e := json.NewEncoder(os.Stdout)
		e.SetIndent("", "  ")
		return e.Encode(all)
	}
	fmt.Printf("%d of %d mutants found within %d seeds each\n", found, len(all), seeds)
	return nil
}

// build compiles one simulator binary that contains all mutants. root is the module's directory.
func build(root, dir string, list []mutant) (program string, err error) {
	root, err = filepath.Abs(root)
	if err != nil {
		return "", err
	}
	names, err := overlay(root, dir, list)
	if err != nil {
		return "", err
	}
	program = filepath.Join(dir, "play")
	cmd := exec.Command("go", "build", "-overlay", names, "-o", program, "./ha/sim/play")
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the simulator with all mutants: %w\n%s", err, out)
	}
	return program, nil
}

func (v verdict) String() string {
	if !v.Found {
		return fmt.Sprintf("%-110s not found in %d  %6.1f s CPU", v.Name, v.Seeds, v.CPUSeconds)
	}
	return fmt.Sprintf("%-110s %6d seeds  %6.1f s CPU  %.90s", v.Name, v.Seeds, v.CPUSeconds, v.Violation)
}

// detect runs seeds against one mutant until a seed detects it.
func detect(program string, number int, m mutant, seeds uint64) (verdict, error) {
	v := verdict{Name: m.name}
	cmd := exec.Command(program, "-json", "-stop", "-seeds", fmt.Sprint(seeds))
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", numberVariable, number))
	var errors bytes.Buffer
	cmd.Stderr = &errors
	out, err := cmd.Output()
	var r sim.Result
	if bad := json.Unmarshal(out, &r); bad != nil {
		if err == nil {
			err = bad
		}
		return v, fmt.Errorf("play: %w\n%.2000s", err, errors.String())
	}
	v.Seeds, v.CPUSeconds = r.Played, r.CPUSeconds
	if len(r.Violations) > 0 {
		v.Found, v.Seeds, v.Violation = true, r.Violations[0].Seed, r.Violations[0].What
	}
	return v, nil
}

func (m mutant) apply(text string) (string, error) {
	if n := strings.Count(text, m.is); n != 1 {
		return "", fmt.Errorf("the pattern occurs %d times in %s, want once: correct list.go\n%s", n, m.file, m.is)
	}
	return strings.Replace(text, m.is, m.not, 1), nil
}
