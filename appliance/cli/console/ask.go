package console

import (
	"context"
	"io"
)

// A Dialogue is the terminal of a command that asks questions.
type Dialogue struct {
	io.Writer
	questions chan<- question
}

// question is a command's request for one line of input.
type question struct {
	text   string
	hidden bool
	answer chan string
}

// Ask prints the question and returns the line that the user enters. It returns an error after Ctrl-C.
func (d Dialogue) Ask(ctx context.Context, text string) (string, error) {
	return d.ask(ctx, question{text: text})
}

// AskSecret is like Ask, but does not echo the answer.
func (d Dialogue) AskSecret(ctx context.Context, text string) (string, error) {
	return d.ask(ctx, question{text: text, hidden: true})
}

func (d Dialogue) ask(ctx context.Context, q question) (string, error) {
	q.answer = make(chan string, 1)
	select {
	case d.questions <- q:
	case <-ctx.Done():
		return "", ctx.Err()
	}
	select {
	case line := <-q.answer:
		return line, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// ask prints a question of the running command, and returns the input that was typed ahead.
func (s *session) ask(q question) (ahead []byte) {
	s.asked, s.edit.hidden = &q, q.hidden
	s.prompt()
	ahead, s.ahead = s.ahead, nil
	return ahead
}

// answer passes a completed line to the running command, or asks again if the line is damaged.
func (s *session) answer(line string, err error) {
	if err != nil {
		s.printf("%s\n", err)
		s.prompt()
		return
	}
	s.sendEcho()
	s.edit.before = "" // the up arrow must not recall a password
	s.asked.answer <- line
	s.endQuestion()
}

// endQuestion forgets the open question, if there is one, and a partly typed answer.
func (s *session) endQuestion() {
	if s.asked != nil {
		s.asked, s.edit.hidden = nil, false
		s.edit.clear()
	}
}
