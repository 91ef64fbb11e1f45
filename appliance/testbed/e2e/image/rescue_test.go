package image

import (
	"strings"
	"testing"
	"time"

	. "bumpless/appliance/testbed/emulator"
)

// pressPowerButton simulates a short press of the machine's power button.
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
	if output, err := m.Command(Prompt, "rescue", 4*time.Minute); !strings.Contains(output,
		"not done: the power button was not pressed") {
		t.Fatalf("rescue without a button press = %s, %v; want it refused", output, err)
	}
	passed("without the button there is no shell")

	if err := m.Type("rescue"); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Expect("Do not hold it down", patience); err != nil {
		t.Fatal(err)
	}
	pressPowerButton(t, m)
	if output, err := m.Expect(shell, 2*time.Minute); err != nil {
		t.Fatal(output, err)
	}
	passed("after a button press the root shell opens")
	for line, want := range map[string]string{"id -u": "\n0\n", "cat /proc/1/comm": "bumpless", "ls /data": "log"} {
		if output, err := m.Command(shell, line, patience); !strings.Contains(output, want) {
			t.Errorf("%s = %q, %v; want %q", line, output, err, want)
		}
	}
	if err := m.Type("exit"); err != nil {
		t.Fatal(err)
	}
	awaitConsole(t, m, Prompt)
	if output, err := m.Command(Prompt, "log 50", patience); !strings.Contains(output,
		"rescue shell: the power button was pressed") {
		t.Errorf("the log does not mention the rescue shell: %s, %v", output, err)
	}
	passed("`exit` returns to the console, and the log records the session")
}
