package xen

// Command is a command to the holder process of xl's pipes. The gateway sends it, or the daemon if the gateway has died.
type Command string

// The commands to the holder process. Each is sent as one line.
const (
	Begin  Command = "begin"  // xl may send the guest
	Ready  Command = "ready"  // the destination has loaded the guest, so xl gives it up and waits
	Runs   Command = "runs"   // the guest runs at the destination, so xl destroys the source's instance
	Resume Command = "resume" // the guest does not run at the destination, so xl resumes the source's instance
)

// state is the handshake state of the source's xl.
type state int

const (
	waiting   state = iota // xl waits for the receiver's banner
	sending                // xl sends the guest, and then waits for READY
	yielding               // xl has received READY, and has not sent GO yet
	returning              // like yielding, but xl must resume the guest after GO
	yielded                // xl has sent GO
	settled                // xl knows which host runs the guest
)

// event is an input to the holder process's state machine.
type event int

const (
	gotBegin event = iota
	gotReady
	gotRuns
	gotResume
	hungUp    // the gateway has disconnected before committing
	committed // the gateway has disconnected after committing
	gotGo     // xl has sent GO
	xlGone
)

// commandEvents maps each command to its event.
var commandEvents = map[Command]event{Begin: gotBegin, Ready: gotReady, Runs: gotRuns, Resume: gotResume}

// action is the holder process's response to an event.
type action struct {
	write  string // the message to write to xl
	answer bool   // reply "ok" to the pending command
	end    bool   // exit, which closes xl's pipes
}

// next returns the handshake's next state and the action to take. A command that is invalid in the current state gets
// no reply. Its sender sees the connection close instead.
//
// Before GO, closing the pipes makes xl resume the guest. After GO, closing them would leave the guest suspended with
// no way to resume it. So the pipes then stay open until a command decides where the guest runs.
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
