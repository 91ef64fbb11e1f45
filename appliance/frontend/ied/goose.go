package ied

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/frontend"
	"bumpless/iec61850/data"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/model"
)

// PublisherName is the name of the front end that publishes GOOSE.
const PublisherName = "goose"

// Publisher is the process that publishes GOOSE. Its only file is a socket from ether.OpenSender.
var Publisher = frontend.Program(PublisherName, func(ctx context.Context, env frontend.Env[Device]) error {
	socket, problem := env.Files[0], ""
	return publish(ctx, env.Settings, env.Views, func(f ether.Frame) (err error) {
		// The address of a bridge can change with its ports. If the bridge is gone, the process needs a new socket.
		if f.Src, err = ether.SenderAddress(socket); err != nil {
			return err
		}
		b, err := ether.AppendFrame(nil, f)
		if err != nil {
			return err
		}
		now := ""
		if _, err := socket.Write(b); err != nil {
			now = fmt.Sprintf("it cannot send on %s: %v", env.Settings.Bus, errors.Unwrap(err))
		}
		if now != problem {
			problem = now
			env.Report(problem)
		}
		return nil
	})
})

// publish sends the frames of the device's stream until ctx ends or send fails.
func publish(ctx context.Context, d Device, views *frontend.Views, send func(ether.Frame) error) error {
	f := follower{device: d, views: views}
	if err := f.refresh(); err != nil {
		return err
	}
	block, domain := f.model.IED.Devices[0].GOOSE[0], d.Name+LogicalDevice
	set := model.Ref{Domain: domain, Item: "LLN0$" + block.DataSet}
	p := goose.NewPublisher(goose.Frame{APPID: block.APPID, PDU: goose.PDU{
		GocbRef: domain + "/LLN0$GO$" + block.Name, DatSet: set.String(), GoID: block.ID, ConfRev: block.ConfRev,
	}}, goose.Timing{T1: block.MinTime, T0: block.MaxTime, Lives: 3})
	start := time.Now()
	var sent []data.Value
	for ctx.Err() == nil {
		if values := valuesOf(f.model, set); !slices.EqualFunc(values, sent, data.Value.Equal) {
			sent = values
			p.Set(values, time.Since(start), timestamp(f.shown.View, time.Now()))
		}
		if frame, due := p.Poll(time.Since(start)); due {
			payload, err := goose.Marshal(frame)
			if err == nil {
				err = send(ether.Frame{
					Dst: block.MAC, VLAN: ether.VLAN{Present: true, Priority: block.Priority, ID: block.VLAN},
					EtherType: goose.EtherType, Payload: payload,
				})
			}
			if err != nil {
				return err
			}
		}
		due, _ := p.Due() // the first round has called Set
		pause, cancel := context.WithDeadline(ctx, start.Add(due))
		views.Next(pause, f.shown)
		cancel()
		// Next does not check the view if the frame is already due.
		if now := views.Current(); now.View != f.shown.View || now.Fresh != f.shown.Fresh {
			if err := f.refresh(); err != nil {
				return err
			}
		}
	}
	return nil
}

func valuesOf(m *model.Model, set model.Ref) (values []data.Value) {
	members, _ := m.DataSet(set) // model.New has checked that the control block's data set exists
	for _, member := range members {
		values = append(values, m.Lookup(member).Value())
	}
	return values
}
