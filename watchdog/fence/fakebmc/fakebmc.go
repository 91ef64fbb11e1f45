// Package fakebmc is a BMC for tests: it answers IPMI 2.0 over LAN for a server whose
// power the test switches.
package fakebmc

import (
	"context"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/bougou/go-ipmi/pkg/bmc"
	"github.com/bougou/go-ipmi/pkg/clock"
	"github.com/bougou/go-ipmi/pkg/hal"
	"github.com/bougou/go-ipmi/pkg/hal/mock"
	"github.com/bougou/go-ipmi/pkg/handlers"
	"github.com/bougou/go-ipmi/pkg/server"
	"github.com/bougou/go-ipmi/pkg/transport/udp"
	"github.com/bougou/go-ipmi/pkg/types"
)

// Credentials of the only user, who may control the power.
const (
	User     = "fence"
	Password = "a-secret"
)

// Chassis is the server behind the BMC.
type Chassis interface {
	PowerOn() bool
	// Switch switches the power. If it returns nil, the BMC replies "OK", even if the power did not change.
	Switch(on bool) error
}

// Identified is a Chassis whose BMC reports a system UUID and a serial number. The BMC asks for each request.
type Identified interface {
	// Identity returns the UUID in its text form. Either result may be "".
	Identity() (uuid, serial string)
}

// Faulty is a Chassis whose BMC replies to every command about the server with bytes of the test's choice.
type Faulty interface {
	// Reply returns the completion code, followed by the data.
	Reply() []byte
}

// BMC is a fake BMC that serves requests until Close is called.
type BMC struct {
	server *server.Server
	stop   context.CancelFunc
}

// Listen starts a BMC on a UDP address, such as 127.0.0.1:623.
func Listen(address string, c Chassis) (*BMC, error) {
	conn, err := udp.Listen(address)
	if err != nil {
		return nil, fmt.Errorf("start a BMC: %w", err)
	}
	board := &board{HAL: mock.New(), chassis: chassis{ChassisHAL: mock.New().Chassis(), is: c}}
	b := bmc.New(bmc.DeviceInfo{
		DeviceID:       32,
		DeviceRevision: 1,
		FirmwareMajor:  1,
		IPMIVersion:    0x20,
	}, [16]byte{1}, board, bmc.WithClock(clock.Real))
	u, err := b.Users.Add(2, User)
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("start a BMC: %w", err)
	}
	u.SetPassword([]byte(Password))
	u.Enabled = true
	u.ChannelAccess[1] = bmc.UserChannelAccess{MaxPrivilege: bmc.PrivilegeLevelOperator, Enabled: true}
	ctx, stop := context.WithCancel(context.Background())
	s := server.NewServer(b, conn, server.WithHandlerRegistry(commands(c)))
	go func() { _ = s.Serve(ctx) }() // ends with Close
	return &BMC{s, stop}, nil
}

// commands returns the handlers of the commands that the BMC knows.
func commands(c Chassis) *handlers.Registry {
	r := handlers.NewRegistry()
	handlers.RegisterAllHandlers(r)
	if faulty, ok := c.(Faulty); ok {
		for _, command := range []types.Command{types.CommandGetChassisStatus, types.CommandChassisControl,
			types.CommandGetSystemGUID, types.CommandReadFRUData, types.CommandReserveSDRRepo, types.CommandGetSDR,
			types.CommandGetSensorReading} {
			r.RegisterFunc(command,
				func(context.Context, *handlers.HandlerContext, []byte) ([]byte, types.CompletionCode, error) {
					reply := faulty.Reply()
					return reply[1:], types.CompletionCode(reply[0]), nil
				})
		}
	}
	machine, ok := c.(Identified)
	if !ok {
		return r
	}
	r.RegisterFunc(types.CommandGetSystemGUID,
		func(context.Context, *handlers.HandlerContext, []byte) ([]byte, types.CompletionCode, error) {
			uuid, _ := machine.Identity()
			b, err := hex.DecodeString(strings.ReplaceAll(uuid, "-", ""))
			if err != nil || len(b) != 16 {
				return nil, types.CodeNotSupported, nil
			}
			// The byte order of SMBIOS.
			return append([]byte{b[3], b[2], b[1], b[0], b[5], b[4], b[7], b[6]}, b[8:]...), types.CodeOK, nil
		})
	r.RegisterFunc(types.CommandReadFRUData,
		func(_ context.Context, _ *handlers.HandlerContext, request []byte) ([]byte, types.CompletionCode, error) {
			_, serial := machine.Identity()
			fru, err := types.PackFRU(types.FRUPackConfig{
				Product: &types.FRUPackProduct{Manufacturer: "Bumpless", Name: "fake server", Serial: serial}})
			if err != nil || len(request) != 4 {
				return nil, types.CodeRequestDataTruncated, err
			}
			fru = fru[min(len(fru), int(request[1])|int(request[2])<<8):]
			fru = fru[:min(len(fru), int(request[3]))]
			return append([]byte{byte(len(fru))}, fru...), types.CodeOK, nil
		})
	return r
}

// Close stops the BMC without notifying its clients, as if it had lost mains power.
func (b *BMC) Close() error {
	b.stop()
	return b.server.Close()
}

type board struct {
	*mock.HAL
	chassis chassis
}

func (b *board) Chassis() hal.ChassisHAL { return b.chassis }

type chassis struct {
	hal.ChassisHAL
	is Chassis
}

func (c chassis) PowerState(context.Context) (bool, error)  { return c.is.PowerOn(), nil }
func (c chassis) SetPower(_ context.Context, on bool) error { return c.is.Switch(on) }
