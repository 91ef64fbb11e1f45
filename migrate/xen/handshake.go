package xen

// Command is a command to the helper process that keeps the pipes of the source's `xl migrate` open (see Pipe). The
// migrator sends it, or the daemon if the migrator has died.
type Command string

// The commands to the helper process that keeps xl's pipes open. Each is sent as one line.
const (
	Begin  Command = "begin"  // xl may send the guest
	Ready  Command = "ready"  // the destination has loaded the guest, so xl gives it up and waits
	Runs   Command = "runs"   // the guest runs at the destination, so xl destroys the source's instance
	Resume Command = "resume" // the guest does not run at the destination, so xl resumes the source's instance
)

// state is how far the source's `xl migrate` has got in its exchange of messages with the receiver.
type state int

const (
	waiting   state = iota // xl waits for the receiver's greeting
	sending                // xl sends the guest, and then waits until the receiver is ready
	yielding               // xl knows that the receiver is ready, but has not given up the guest yet
	returning              // like yielding, but the move has failed, so xl must then resume the guest
	yielded                // xl has given up the guest, and waits to learn whether it runs at the destination
	settled                // xl knows which host runs the guest
)

// event is an input to the state machine of the helper process that keeps xl's pipes open.
type event int

const (
	gotBegin event = iota
	gotReady
	gotRuns
	gotResume
	hungUp    // the migrator has disconnected before committing the move
	committed // the migrator has disconnected after committing the move
	gotGo     // xl has sent the message with which it gives up the guest
	xlGone
)

// commandEvents maps each command to its event.
var commandEvents = map[Command]event{Begin: gotBegin, Ready: gotReady, Runs: gotRuns, Resume: gotResume}

// action is what the helper process that keeps xl's pipes open does in response to an event.
type action struct {
	write  string // the message to write to xl
	answer bool   // reply "ok" to the pending command
	end    bool   // exit, which closes xl's pipes
}

// next returns the handshake's next state and the action to take. A command that is invalid in the current state gets
// no reply. Its sender sees the connection close instead.
//
// Until xl has given up the guest with its GO message, closing its pipes makes it resume the guest. After GO, closing
// them would leave the guest suspended with no way to resume it. So the pipes then stay open until a command reports
// where the guest runs.
func (s state) next(e event) (state, action) {
	switch {
	case e == xlGone:
		return settled, action{end: true}
	case s == waiting && e == gotBegin:
		return sending, action{write: banner, answer: true}
	case s == sending && e == gotReady:
		return yielding, action{write: readyText}
	case s == yielding && e == gotGo:
		return yielded, action{answer: true}
	case s == yielding && (e == hungUp || e == gotResume):
		return returning, action{}
	case s == returning && e == gotGo:
		return settled, action{write: report + "\x01" + goText, answer: true}
	case s == yielded && e == gotRuns:
		return settled, action{write: report + "\x00", answer: true}
	case s == yielded && (e == gotResume || e == hungUp):
		return settled, action{write: report + "\x01" + goText, answer: e == gotResume}
	case s == settled:
		return s, action{answer: e == gotRuns || e == gotResume}
	case s >= yielding:
		return s, action{} // after a commit, wait for the daemon to report where the guest runs
	}
	return settled, action{end: true}
}
