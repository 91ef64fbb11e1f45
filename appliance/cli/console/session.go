package console

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

// maxAhead is the size of the type-ahead buffer that holds input while a command runs, in bytes.
const maxAhead = 4096

// Identity describes where a console is and how its users are authorised.
type Identity struct {
	Site, Host string
	Role       string // the IEC 62351-8 role of a port without login
	Login      *Login // nil if the port needs no login
	Notice     string // precedes the greeting of a port without login
}

// offer is the greeting, the prompt and the commands that one user gets.
type offer struct {
	greeting   string
	name       string // shown in the prompt
	commandSet commandSet
}

// portSettings holds the settings of a port that all its sessions share.
type portSettings struct {
	login *Login
	// offers returns the offer for a user. On a port without login it gets the zero User.
	offers  func(config.User) offer
	warning func() string
}

// session is the state of the dialogue on one port. It lasts until the port fails.
type session struct {
	portSettings
	offer
	user   config.User // the logged-in user, as configured at login
	entry  entry
	text   *pasted // collects pasted lines for a command; nil if a command is expected
	out    *outbox
	edit   editor
	echoed []byte // pending echo, sent as one chunk for each read
	guard  echoGuard
	warned string    // the last warning that was printed
	active time.Time // time of the last valid command

	// These fields describe the running command. stop and done are nil if no command runs.
	stop    context.CancelFunc
	done    chan struct{}
	began   time.Time
	expired bool // the idle timeout has interrupted the command
	status  int  // exit status; valid once done is closed
	written int  // bytes of output; valid once done is closed
	// ahead holds the input that was typed while the command ran.
	ahead []byte
	// questions receives the questions of the command, and asked is the question that waits for its answer.
	questions chan question
	asked     *question
}

// serveSession runs the console on port until the port fails or ctx ends. The port's Read must return (0, nil)
// periodically. The text from warning is printed before a prompt whenever it has changed, and once for each new user.
func serveSession(ctx context.Context, port io.ReadWriter, id Identity, mux *api.Mux, warning func() string) error {
	return servePort(ctx, port, portSettings{login: id.Login, warning: warning, offers: func(who config.User) offer {
		return offer{id.Greeting(who), id.Host, operator{mux.As(id.Caller(who)).From(api.OriginConsole)}}
	}})
}

// Greeting returns the first text that a user at this console gets. The zero User stands for a port without login.
func (id Identity) Greeting(who config.User) string {
	text := fmt.Sprintf("Bumpless, site %s, host %s. You act as %s; `help` lists the commands.", id.Site, id.Host,
		id.Caller(who).Role)
	if who.Name == "" {
		return id.Notice + text
	}
	return text
}

// Caller returns the API caller for a user at this console. The zero User stands for a port without login.
func (id Identity) Caller(who config.User) api.Caller {
	if who.Name == "" {
		return api.Caller{Name: "console@" + id.Host, Role: id.Role}
	}
	return api.Caller{Name: who.Name, Role: who.Role}
}

func servePort(ctx context.Context, port io.ReadWriter, e portSettings) error {
	ctx, cancel := context.WithCancel(ctx)
	s := &session{portSettings: e, out: newOutbox(port), questions: make(chan question)}
	// Unblock writers that wait for the outbox when ctx ends.
	context.AfterFunc(ctx, s.out.stop)
	input, failed := readPort(ctx, port)
	defer func() {
		cancel()
		s.finishCommand()
		<-failed.gone
		awaitWriter(s.out)
	}()
	idle := time.NewTimer(s.idleCheck(time.Now()))
	defer idle.Stop()
	s.greet()
	for {
		select {
		case now := <-idle.C:
			idle.Reset(s.idleCheck(now))
		case b := <-input:
			b, wakes := s.guard.filterInput(time.Now(), b)
			if wakes {
				s.edit.clear()
				s.printf("\n")
				s.prompt()
			}
			s.take(ctx, b)
		case q := <-s.questions:
			s.take(ctx, s.ask(q))
		case <-s.done:
			s.take(ctx, s.ended())
		case <-failed.gone:
			return failed.err
		case <-s.out.ended:
			return io.ErrClosedPipe
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// ended cleans up after a command, prints the next prompt, and returns the input that was typed meanwhile.
func (s *session) ended() (ahead []byte) {
	s.finishCommand()
	s.endQuestion()
	ahead, s.ahead = s.ahead, nil
	if s.expired {
		s.expired = false
		s.reset()
		return nil
	}
	s.accountCommand()
	s.admit()
	s.prompt()
	return ahead
}

// writerGrace is how long to wait for a blocked write before abandoning the port. Such a write cannot be cancelled.
const writerGrace = time.Second

func awaitWriter(o *outbox) {
	select {
	case <-o.done:
	case <-time.After(writerGrace):
	}
}

// reading is the result of the goroutine that reads the port. err is valid once gone is closed.
type reading struct {
	gone chan struct{}
	err  error
}

func readPort(ctx context.Context, port io.Reader) (<-chan []byte, *reading) {
	input, r := make(chan []byte), &reading{gone: make(chan struct{})}
	go func() {
		defer close(r.gone)
		buffer := make([]byte, 256)
		for ctx.Err() == nil {
			n, err := port.Read(buffer)
			if n > 0 {
				select {
				case input <- append([]byte(nil), buffer[:n]...):
				case <-ctx.Done():
				}
			}
			if err != nil {
				r.err = err
				return
			}
		}
		r.err = ctx.Err()
	}()
	return input, r
}

// greet logs the current user out, and prints the greeting and the prompt.
func (s *session) greet() {
	s.warned, s.user, s.entry = "", config.User{}, entry{}
	if s.needsLogin() {
		s.offer = offer{}
		s.printf("\nBumpless, site %s\n", s.login.config.Current().Site.Site)
	} else {
		s.offer = s.offers(config.User{})
		s.printf("\n%s\n", s.greeting)
	}
	s.prompt()
}

func (s *session) prompt() {
	if s.asked != nil {
		s.printf("%s", s.asked.text)
		return
	}
	if text := s.warning(); text != s.warned {
		s.warned = text
		if text != "" {
			s.printf("%s\n", text)
		}
	}
	if s.needsLogin() {
		s.promptLogin()
		return
	}
	s.printf("%s> ", s.name)
}

// printf prints to the port. It ignores write errors, because the main loop also notices a failed port.
func (s *session) printf(format string, args ...any) {
	s.sendEcho()
	if s.guard.muted {
		return
	}
	text := fmt.Sprintf(format, args...)
	_, _ = io.WriteString(s.out, text)
	s.countOutput(len(text))
}

func (s *session) sendEcho() {
	if !s.guard.muted {
		s.out.echo(s.echoed)
		s.countOutput(len(s.echoed))
	}
	s.echoed = s.echoed[:0]
}

// take handles bytes from the port.
func (s *session) take(ctx context.Context, input []byte) {
	defer s.sendEcho()
	for i, b := range input {
		if s.guard.muted {
			return
		}
		if b == ctrlC {
			s.endQuestion()
		}
		if s.stop != nil && s.asked == nil {
			s.takeAhead(input[i:])
			return
		}
		s.key(ctx, b)
	}
}

// takeAhead buffers the input that arrives while a command runs. Ctrl-C interrupts the command and clears the buffer.
func (s *session) takeAhead(input []byte) {
	for _, b := range input {
		if b == ctrlC {
			s.stop()
			s.out.drop()
			s.out.echo([]byte("^C\r\n"))
			s.ahead = nil
			s.edit.clear()
			continue
		}
		if len(s.ahead) == maxAhead {
			// The buffer has overflowed. The rest of the truncated line must not run as a command.
			s.ahead, s.edit.damage = nil, "the remainder of input that overflowed while a command ran"
			s.out.echo([]byte{bell})
		}
		s.ahead = append(s.ahead, b)
	}
}

func (s *session) key(ctx context.Context, b byte) {
	stroke, echo := s.edit.put(b)
	s.out.evenParity.Store(s.edit.sevenBit)
	if !s.edit.hidden || stroke != typed {
		s.echoed = append(s.echoed, echo...)
	}
	switch stroke {
	case complete:
		if !s.needsLogin() && s.asked == nil {
			s.complete(ctx)
		}
	case redraw:
		s.redraw()
	case enter:
		line, err := s.edit.take()
		s.run(ctx, line, err)
	case cancel:
		s.text, s.entry, s.edit.hidden = nil, entry{}, false
		s.prompt()
	case finish:
		if s.asked != nil {
			s.stop()
			return
		}
		s.reset()
	case typed:
	}
}

func (s *session) redraw() {
	s.printf("\n")
	s.prompt()
	if !s.edit.hidden {
		s.printf("%s", visible(s.edit.line))
	}
}

// reset ends the user's session and starts a new one.
func (s *session) reset() {
	s.edit, s.text = editor{}, nil
	s.printf("bye\n\n")
	s.greet()
}

// run handles a completed input line: a login step, a line of pasted text, or a command.
func (s *session) run(ctx context.Context, line string, err error) {
	if s.asked != nil {
		s.answer(line, err)
		return
	}
	if s.needsLogin() {
		s.identify(ctx, line, err)
		return
	}
	var words []string
	if s.text != nil {
		words, err = s.text.add(line, err)
		if words == nil && err == nil {
			s.markActive()
			return // the pasted text continues
		}
		s.text = nil
		s.start(ctx, words, err)
		return
	}
	if err == nil {
		words, err = split(line)
	}
	if err == nil && len(words) > 0 {
		words = normalize(words)
		if s.text = s.commandSet.pastes(words); s.text != nil {
			s.printf("Paste the text, then type a line with only a dot. Ctrl-C cancels.\n")
			return
		}
	}
	s.start(ctx, words, err)
}

// start executes the command in words, or prints err if it is not nil.
func (s *session) start(ctx context.Context, words []string, err error) {
	switch {
	case err != nil:
		s.printf("%s\n", err)
		s.prompt()
		return
	case len(words) == 0:
		s.prompt()
		return
	}
	if len(words) == 1 && (words[0] == "exit" || words[0] == "logout") {
		s.reset()
		return
	}
	if s.login != nil && !slices.Contains(s.login.config.Current().Users, s.user) {
		s.printf("Logged out: the account %s was changed or removed.\n", s.user.Name)
		s.reset()
		return
	}
	commands := s.commandSet
	s.begin(ctx, func(ctx context.Context, out io.Writer) int {
		return commands.run(ctx, Dialogue{out, s.questions}, words)
	})
}

// begin runs do in the background. The main loop notices its end through s.done.
func (s *session) begin(ctx context.Context, do func(context.Context, io.Writer) int) {
	if s.sendEcho(); s.guard.muted {
		return
	}
	ctx, s.stop = context.WithCancel(ctx)
	s.done, s.began = make(chan struct{}), time.Now()
	go func(done chan struct{}) {
		defer close(done)
		counted := &countingWriter{to: s.out}
		s.status = do(ctx, counted)
		s.written = counted.n
	}(s.done)
}

// finishCommand cancels the running command, if there is one, and waits for it to return.
func (s *session) finishCommand() {
	if s.stop == nil {
		return
	}
	s.stop()
	<-s.done
	s.stop, s.done = nil, nil
}
