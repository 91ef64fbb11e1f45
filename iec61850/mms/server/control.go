package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"bumpless/iec61850/data"
	"bumpless/iec61850/mms"
	"bumpless/iec61850/model"
)

const (
	// checkTimeout limits Controller.Check. Common clients wait 5 s for a response.
	checkTimeout = 4 * time.Second
	// defaultSelection is the lifetime of a selection if the object has no sboTimeout.
	defaultSelection = 15 * time.Second
)

// Command is a client's request to select or operate a control.
type Command struct {
	Client   Client
	Object   string     // such as "BAY1LD0/GGIO1.SPCSO1"
	Value    data.Value // ctlVal
	Category int        // orCat
	Origin   []byte     // orIdent: up to 64 arbitrary bytes
	Number   uint8      // ctlNum
	Test     bool
	// Interlock and Synchro are the checks that the client asks for.
	Interlock, Synchro bool
}

// Controller carries out commands. An error that is or wraps a Cause reaches the client as that cause, and any other
// error as BlockedByProcess. The methods may call Server.Update.
type Controller interface {
	// Check returns an error if the command is not allowed now. It is called for the selection and again for the
	// operation, while the client waits. ctx ends after 4 s.
	Check(ctx context.Context, c Command) error
	// Operate carries out the command, and may take minutes. Its result is sent as the command termination. ctx ends
	// when the Server is closed, but not when the client disconnects.
	Operate(ctx context.Context, c Command) error
}

// Cause is the reason why a command is refused or has failed: AddCause of IEC 61850-7-2, 20.5.2.9.
type Cause int

// Causes.
const (
	NotSupported           Cause = 1
	PositionReached        Cause = 5
	BlockedByMode          Cause = 8
	BlockedByProcess       Cause = 9
	BlockedByInterlocking  Cause = 10
	AlreadyInExecution     Cause = 12
	BlockedByHealth        Cause = 13
	TimeLimitOver          Cause = 16
	NotSelected            Cause = 18
	AlreadySelected        Cause = 19
	NoAccessAuthority      Cause = 20
	InconsistentParameters Cause = 26
)

var causes = map[Cause]string{
	NotSupported:           "not-supported",
	PositionReached:        "position-reached",
	BlockedByMode:          "blocked-by-mode",
	BlockedByProcess:       "blocked-by-process",
	BlockedByInterlocking:  "blocked-by-interlocking",
	AlreadyInExecution:     "command-already-in-execution",
	BlockedByHealth:        "blocked-by-health",
	TimeLimitOver:          "time-limit-over",
	NotSelected:            "object-not-selected",
	AlreadySelected:        "object-already-selected",
	NoAccessAuthority:      "no-access-authority",
	InconsistentParameters: "inconsistent-parameters",
}

func (c Cause) Error() string { return cmp.Or(causes[c], fmt.Sprintf("cause %d", int(c))) }

// causeOf returns the cause for an error. It is never 0 (unknown), which some clients take for a success.
func causeOf(err error) Cause {
	cause, _ := errors.AsType[Cause](err) // 0 if there is none
	if cause == 0 && errors.Is(err, context.DeadlineExceeded) {
		return TimeLimitOver
	}
	return cmp.Or(cause, BlockedByProcess)
}

// control is the state of an object with select-before-operate and enhanced security (IEC 61850-7-2, 20.3.3).
//
//	free -- SBOw --> selected -- Oper --> running -- command termination --> free
//	                 selected -- Cancel, refused Oper, timeout or disconnection --> free
type control struct {
	selector *conn
	selected Command
	expires  time.Time
	operator *conn // not nil while the command runs
}

// user returns the connection that has selected the control or whose command runs, or nil.
func (ctl *control) user() *conn {
	if ctl.selector != nil && time.Now().Before(ctl.expires) {
		return ctl.selector
	}
	return ctl.operator
}

// allows returns an error unless the control's state lets the client use the service.
func (ctl *control) allows(c *conn, service string, command Command) error {
	user := ctl.user()
	switch {
	case ctl.operator != nil:
		return AlreadyInExecution
	case user != nil && (user != c || service == "SBOw"):
		return AlreadySelected
	case user == nil && service != "SBOw":
		return NotSelected
	// Clients differ in how they count ctlNum and fill in T and origin, so only the effect must be the same.
	case service == "Oper" && (!command.Value.Equal(ctl.selected.Value) || command.Test != ctl.selected.Test):
		return InconsistentParameters
	}
	return nil
}

// command handles a write to SBOw, Oper or Cancel of the object. It returns the LastApplError report for a refusal.
func (c *conn) command(object model.Ref, service string, v variable) (result mms.AccessError, refusal []byte) {
	s := c.server
	ctl := s.controls[object]
	if ctl == nil {
		ctl = &control{}
		s.controls[object] = ctl
	}
	command := Command{
		Client: c.client, Object: strings.Replace(object.String(), "$CO$", ".", 1), Value: v.field("ctlVal"),
		Category: int(v.field("origin", "orCat").Int), Origin: v.field("origin", "orIdent").Bytes,
		Number: uint8(v.field("ctlNum").Uint), Test: v.field("Test").Bool,
		Synchro: v.field("Check").Bit(0), Interlock: v.field("Check").Bit(1),
	}
	name := model.Ref{Domain: object.Domain, Item: object.Item + "$" + service}
	err := c.check(ctl, service, command)
	if ctl.selector == c && service != "SBOw" {
		ctl.selector = nil
	}
	if err != nil {
		return mms.AccessDenied, mms.ReportVariables([]mms.Name{lastApplError}, applicationError(name, v, err))
	}
	switch service {
	case "SBOw":
		ctl.selector, ctl.selected, ctl.expires = c, command, time.Now().Add(s.selectionTime(object))
	case "Oper":
		ctl.operator = c
		go c.operate(ctl, command, name, v)
	}
	return mms.Success, nil
}

// check returns an error if the control's state or the Controller forbids the service.
func (c *conn) check(ctl *control, service string, command Command) error {
	const lastCategory = 8
	controller := c.server.config.Controller
	switch {
	case controller == nil, command.Category < 0 || command.Category > lastCategory:
		return NotSupported
	case service == "Cancel":
		return ctl.allows(c, service, command)
	}
	err := ctl.allows(c, service, command)
	if err != nil {
		return err
	}
	c.unlocked(func() {
		ctx, cancel := context.WithTimeout(c.server.ctx, checkTimeout)
		defer cancel()
		err = controller.Check(ctx, command)
	})
	if c.closed() {
		return NotSelected
	}
	return cmp.Or(err, ctl.allows(c, service, command)) // another client may have been faster
}

func (s *Server) selectionTime(object model.Ref) time.Duration {
	object.Item = strings.Replace(object.Item, "$CO$", "$CF$", 1) + "$sboTimeout"
	if timeout := s.model.Lookup(object); timeout != nil {
		return time.Duration(timeout.Value().Uint) * time.Millisecond
	}
	return defaultSelection
}

// operate runs a command and queues its termination (IEC 61850-8-1, 20.9).
func (c *conn) operate(ctl *control, command Command, name model.Ref, v variable) {
	s := c.server
	names, values := []mms.Name{nameOf(name)}, []byte(nil)
	if err := s.config.Controller.Operate(s.ctx, command); err != nil {
		names, values = []mms.Name{lastApplError, nameOf(name)}, applicationError(name, v, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	ctl.operator = nil
	c.terminations = append(c.terminations, mms.ReportVariables(names, mms.AppendValue(values, v.value)))
	c.notify()
}

var lastApplError = mms.Name{Item: "LastApplError"}

// applicationError returns the encoded value of LastApplError for the command v that was written to name.
func applicationError(name model.Ref, v variable, err error) []byte {
	const errorUnknown = 1 // the other values mean no error, or a failed test of a time-activated command
	return mms.AppendValue(nil, data.NewStructure(data.NewText(name.String()), data.NewInt(errorUnknown),
		v.field("origin"), v.field("ctlNum"), data.NewInt(int64(causeOf(err)))))
}
