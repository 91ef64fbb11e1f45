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

// maxAhead bounds what may be typed while a command runs, in bytes.
const maxAhead = 4096

// Identity of the console: where it is, and what whoever sits at it may do.
type Identity struct {
	Site, Host string
	Role       string // of IEC 62351-8, where nobody logs in
	Login      *Login // nil: nobody does
}

// offer is what somebody finds at the port.
type offer struct {
	greeting string
	name     string // of the prompt
	grammar  grammar
}

// entrance to a port.
type entrance struct {
	login *Login
	// offers to a person; to config.Person{} where nobody logs in.
	offers  func(config.User) offer
	warning func() string
}

// session is one person at the port, until the port is gone.
type session struct {
	entrance
	offer
	user   config.User // who has logged in, as configured at that time
	entry  entry
	text   *pasted // lines that belong to a command, nil when a command is expected
	out    *outbox
	edit   editor
	echoed []byte // not sent yet: one chunk for one read
	talk   chatter
	warned string    // said last
	active time.Time // the last command that was understood

	// Of the command that runs, nil when none does.
	stop    context.CancelFunc
	done    chan struct{}
	began   time.Time
	expired bool // nobody waits for it any more
	status  int  // its exit status, once done is closed
	said    int  // bytes that it wrote, likewise
	// ahead was typed meanwhile.
	ahead []byte
}

// serveSession talks over the port until it fails or ctx ends. The port's Read
// must return (0, nil) now and then. What warning returns is said before a
// prompt when it has changed, and to each new person.
func serveSession(ctx context.Context, port io.ReadWriter, id Identity, mux *api.Mux, warning func() string) error {
	return serveEntrance(ctx, port, entrance{login: id.Login, warning: warning, offers: func(who config.User) offer {
		caller := id.Caller(who)
		greeting := fmt.Sprintf("Bumpless, site %s, host %s. You act as %s; `help` lists the commands.", id.Site, id.Host, caller.Role)
		return offer{greeting, id.Host, operator{mux.As(caller)}}
	}})
}

// Caller in whose name orders are given.
func (id Identity) Caller(who config.User) api.Caller {
	if who.Name == "" {
		return api.Caller{Name: "console@" + id.Host, Role: id.Role}
	}
	return api.Caller{Name: who.Name + "@" + id.Host, Role: who.Role}
}

func serveEntrance(ctx context.Context, port io.ReadWriter, e entrance) error {
	ctx, cancel := context.WithCancel(ctx)
	s := &session{entrance: e, out: newOutbox(port)}
	// Whoever waits for room in the outbox waits no longer than ctx.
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
			b, wakes := s.talk.hears(time.Now(), b)
			if wakes {
				s.edit.clear()
				s.say("\n")
				s.prompt()
			}
			s.take(ctx, b)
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

// ended: what the command leaves to do, and what was typed while it ran.
func (s *session) ended() (ahead []byte) {
	s.finishCommand()
	ahead, s.ahead = s.ahead, nil
	if s.expired {
		s.expired = false
		s.reset()
		return nil
	}
	s.judge()
	s.admit()
	s.prompt()
	return ahead
}

// writerGrace: a write that the port never takes cannot be called back; it is
// given that long before the port is given up.
const writerGrace = time.Second

func awaitWriter(o *outbox) {
	select {
	case <-o.done:
	case <-time.After(writerGrace):
	}
}

// reading is the port's reader; err is valid once gone is closed.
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

// greet the next person.
func (s *session) greet() {
	s.warned, s.user, s.entry = "", config.User{}, entry{}
	if s.outside() {
		s.offer = offer{}
		s.say("\nBumpless, site %s\n", s.login.config.Current().Site.Site)
	} else {
		s.offer = s.offers(config.User{})
		s.say("\n%s\n", s.greeting)
	}
	s.prompt()
}

func (s *session) prompt() {
	if text := s.warning(); text != s.warned {
		s.warned = text
		if text != "" {
			s.say("%s\n", text)
		}
	}
	if s.outside() {
		s.askWho()
		return
	}
	s.say("%s> ", s.name)
}

// say gives up silently when the port is gone: the loop sees that too.
func (s *session) say(format string, args ...any) {
	s.sendEcho()
	if s.talk.silent {
		return
	}
	text := fmt.Sprintf(format, args...)
	_, _ = io.WriteString(s.out, text)
	s.spent(len(text))
}

func (s *session) sendEcho() {
	if !s.talk.silent {
		s.out.echo(s.echoed)
		s.spent(len(s.echoed))
	}
	s.echoed = s.echoed[:0]
}

// take handles bytes from the port.
func (s *session) take(ctx context.Context, input []byte) {
	defer s.sendEcho()
	for i, b := range input {
		if s.talk.silent {
			return
		}
		if s.stop != nil {
			s.takeAhead(input[i:])
			return
		}
		s.key(ctx, b)
	}
}

// takeAhead keeps what is typed while a command runs. Ctrl-C ends the command
// and forgets what was typed ahead.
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
			// The rest of the line that was cut must not be taken for a command.
			s.ahead, s.edit.damage = nil, "the end of more than was taken while a command ran"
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
		if !s.outside() {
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
		s.reset()
	case typed:
	}
}

func (s *session) redraw() {
	s.say("\n")
	s.prompt()
	if !s.edit.hidden {
		s.say("%s", visible(s.edit.line))
	}
}

// reset begins a new session, for the next person.
func (s *session) reset() {
	s.edit, s.text = editor{}, nil
	s.say("bye\n\n")
	s.greet()
}

// run begins a command; the loop sees its end.
func (s *session) run(ctx context.Context, line string, err error) {
	if s.outside() {
		s.identify(ctx, line, err)
		return
	}
	var words []string
	if s.text != nil {
		words, err = s.text.add(line, err)
		if words == nil && err == nil {
			s.understood()
			return // more lines come
		}
		s.text = nil
		s.start(ctx, words, err)
		return
	}
	if err == nil {
		words, err = split(line)
	}
	if err == nil && len(words) > 0 {
		words = asMeant(words)
		if s.text = s.grammar.pastes(words); s.text != nil {
			s.say("Paste the text; a line with a dot alone ends it, Ctrl-C drops it.\n")
			return
		}
	}
	s.start(ctx, words, err)
}

// start runs a command that is complete.
func (s *session) start(ctx context.Context, words []string, err error) {
	switch {
	case err != nil:
		s.say("%s\n", err)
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
		s.say("Logged out: the account %s was changed or removed.\n", s.user.Name)
		s.reset()
		return
	}
	commands := s.grammar
	s.begin(ctx, func(ctx context.Context, out io.Writer) int { return commands.run(ctx, out, words) })
}

// begin what takes a while; the loop sees its end.
func (s *session) begin(ctx context.Context, do func(context.Context, io.Writer) int) {
	if s.sendEcho(); s.talk.silent {
		return
	}
	ctx, s.stop = context.WithCancel(ctx)
	s.done, s.began = make(chan struct{}), time.Now()
	go func(done chan struct{}) {
		defer close(done)
		counted := &countingWriter{to: s.out}
		s.status = do(ctx, counted)
		s.said = counted.n
	}(s.done)
}

// finishCommand waits for the command that runs, if one does.
func (s *session) finishCommand() {
	if s.stop == nil {
		return
	}
	s.stop()
	<-s.done
	s.stop, s.done = nil, nil
}
