package image

import (
	"strings"
	"testing"
	"time"

	. "bumpless/appliance/testbed/emulator"
)

// pressPowerButton as a person does, briefly.
func pressPowerButton(t *testing.T, m *Machine) {
	t.Helper()
	q, err := m.Monitor()
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	if err := q.Execute(t.Context(), "system_powerdown", nil, nil); err != nil {
		t.Fatal(err)
	}
}

func TestE2ERootsShellNeedsThePowerButton(t *testing.T) {
	t.Parallel()
	const shell = "rescue# "
	passed := stopwatch(t)
	m := start(t, Options{Dir: t.TempDir(), Direct: imageFile(t, "bumpless.efi")})
	awaitConsole(t, m, Prompt)
	passed("a new host is ready")
	if said, err := m.Command(Prompt, "rescue", 4*time.Minute); !strings.Contains(said, "not done: nobody pressed the power button") {
		t.Fatalf("rescue, and nobody is there: %s, %v", said, err)
	}
	passed("without the button there is no shell")

	if err := m.Type("rescue"); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Expect("let it go at once", patience); err != nil {
		t.Fatal(err)
	}
	pressPowerButton(t, m)
	if said, err := m.Expect(shell, 2*time.Minute); err != nil {
		t.Fatal(said, err)
	}
	passed("somebody pressed it, and root's shell is there")
	for line, want := range map[string]string{"id -u": "\n0\n", "cat /proc/1/comm": "bumpless", "ls /data": "log"} {
		if said, err := m.Command(shell, line, patience); !strings.Contains(said, want) {
			t.Errorf("%s = %q, %v; want %q", line, said, err, want)
		}
	}
	if err := m.Type("exit"); err != nil {
		t.Fatal(err)
	}
	awaitConsole(t, m, Prompt)
	if said, err := m.Command(Prompt, "log 50", patience); !strings.Contains(said, "rescue shell: the power button was pressed") {
		t.Errorf("the log is silent about it: %s, %v", said, err)
	}
	passed("`exit` gives the port back to the console, and the log knows")
}
