// Package fakebmc is a BMC for tests: it answers IPMI 2.0 over LAN for a server whose
// power the test switches.
package fakebmc

import (
	"context"
	"fmt"

	"github.com/bougou/go-ipmi/pkg/bmc"
	"github.com/bougou/go-ipmi/pkg/clock"
	"github.com/bougou/go-ipmi/pkg/hal"
	"github.com/bougou/go-ipmi/pkg/hal/mock"
	"github.com/bougou/go-ipmi/pkg/server"
	"github.com/bougou/go-ipmi/pkg/transport/udp"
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
	s := server.NewServer(b, conn)
	go func() { _ = s.Serve(ctx) }() // ends with Close
	return &BMC{s, stop}, nil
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
