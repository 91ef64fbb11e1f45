package terminal

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/term"
)

// maxAnswer is the maximum length of an answer to a prompt, in bytes.
const maxAnswer = 4096

// maxPasswordAttempts is how often a user may try to type a new password twice alike.
const maxPasswordAttempts = 3

// Asker returns a function that shows a question and reads the answer from in. It returns nil if in is not a
// terminal. Ctrl-C and Ctrl-D return context.Canceled.
func Asker(in io.Reader, show func(question string)) func(context.Context, string) (string, error) {
	if _, ok := descriptor(in); !ok {
		return nil
	}
	return func(ctx context.Context, question string) (string, error) {
		show(question)
		line, err := readLine(ctx, in)
		if err != nil {
			show("\n") // the cursor is still behind the question
		}
		if errors.Is(err, io.EOF) {
			err = context.Canceled
		}
		return strings.TrimSpace(line), err
	}
}

// readLine returns the next line of in, of at most maxAnswer bytes. It may consume input after that line.
func readLine(ctx context.Context, in io.Reader) (string, error) {
	return Interruptible(ctx, func() (string, error) {
		return bufio.NewReader(io.LimitReader(in, maxAnswer)).ReadString('\n')
	})
}

// Password reads a new password. If in is a terminal, it prompts twice without echo, and starts again if the answers
// differ; Ctrl-C returns context.Canceled. Otherwise it reads one line.
func Password(ctx context.Context, in io.Reader, prompts io.Writer) (string, error) {
	return Secret(ctx, in, prompts, NewPassword...)
}

// NewPassword lists the questions for a new password.
var NewPassword = []string{"Password: ", "Repeat password: "}

// Secret is like Password, but asks the given questions.
func Secret(ctx context.Context, in io.Reader, prompts io.Writer, questions ...string) (string, error) {
	// Raw mode spans both prompts, so that input typed between them is not echoed.
	isTerminal, restore := Raw(in)
	defer restore()
	if !isTerminal {
		line, err := readLine(ctx, in)
		if errors.Is(err, io.EOF) && line != "" {
			err = nil
		}
		return strings.TrimRight(line, "\r\n"), err
	}
	editor := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{in, prompts}, "")
	answers := make([]string, len(questions))
	for attempt := 1; ; attempt++ {
		for i, prompt := range questions {
			answer, err := Interruptible(ctx, func() (string, error) { return editor.ReadPassword(prompt) })
			if errors.Is(err, io.EOF) { // Ctrl-C or Ctrl-D
				err = context.Canceled
			}
			if err != nil {
				fmt.Fprint(prompts, "\r\n")
				return "", err
			}
			answers[i] = answer
		}
		if answers[0] == answers[len(answers)-1] {
			return answers[0], nil
		}
		if attempt == maxPasswordAttempts {
			return "", errors.New("the passwords do not match")
		}
		fmt.Fprint(prompts, "The passwords do not match.\r\n")
	}
}
