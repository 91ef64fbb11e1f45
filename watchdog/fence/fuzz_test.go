package fence

import (
	"encoding/json"
	"testing"

	"github.com/bougou/go-ipmi/pkg/command/app"
	"github.com/bougou/go-ipmi/pkg/command/chassis"
	"github.com/bougou/go-ipmi/pkg/command/sensor"
	"github.com/bougou/go-ipmi/pkg/rmcpplus"
	"github.com/bougou/go-ipmi/pkg/types"
	"github.com/stmcginnis/gofish/redfish"
)

// Third-party modules parse BMC responses inside the daemon, so they must not panic on any input.

func FuzzIPMIAnswer(f *testing.F) {
	f.Add([]byte{6, 0, 0xff, 7, 6, 0, 0, 0, 0, 0, 0, 0, 0, 0, 8, 0, 0x81, 0x1c, 0x63, 0x20, 0, 0x38, 0, 0})
	f.Add([]byte{6, 0, 0xff, 7, 6, 0xc0, 0, 0, 0, 0, 0, 0, 0, 0, 8, 0, 0x81, 0x1c, 0x63, 0x20, 0, 0x38, 0, 0, 1, 2, 3,
		4, 5, 6, 7, 8, 9, 10, 11, 12, 13})
	f.Add([]byte{6, 0, 0xff, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 8, 0x81, 0x1c, 0x63, 0x20, 0, 0x38, 0, 0})
	f.Add([]byte("\x01\x00\x51\x01\x33\x20\x00\x01\x03\x01\x7f\x68\x01\x01\x80\x02\x80\x02\x38\x38\x00\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\xff\x00\x5f\x5a\x50\x00\x00\x00\x02\x02\x00\x00\x00\xc8CPU Temp"))
	f.Fuzz(func(_ *testing.T, b []byte) {
		var packet types.Rmcp
		if packet.Unpack(b) == nil {
			var answer types.IPMIResponse
			if packet.Session15 != nil {
				_ = answer.Unpack(packet.Session15.Payload)
			}
			if packet.Session20 != nil {
				_ = answer.Unpack(packet.Session20.SessionPayload)
			}
		}
		for _, answer := range []types.Response{&rmcpplus.OpenSessionResponse{},
			&rmcpplus.RAKPMessage2{AuthAlg: types.AuthAlg_HMAC_SHA256},
			&rmcpplus.RAKPMessage4{AuthAlg: types.AuthAlg_HMAC_SHA256},
			&app.GetChannelAuthenticationCapabilitiesResponse{}, &app.SetSessionPrivilegeLevelResponse{},
			&chassis.GetChassisStatusResponse{}, &chassis.ChassisControlResponse{},
			&sensor.GetSensorReadingResponse{}} {
			_ = answer.Unpack(b)
		}
		if sdr, err := types.ParseSDR(b, 1); err == nil {
			if r, ok := recordOf(sdr); ok && r.value != nil {
				r.value(b[0])
			}
		}
	})
}

func FuzzRedfishSystem(f *testing.F) {
	f.Add([]byte(`{"@odata.id":"/redfish/v1/Systems/1","PowerState":"On",
		"Actions":{"#ComputerSystem.Reset":{"target":"/x","ResetType@Redfish.AllowableValues":["On"]}}}`))
	f.Add([]byte(`{"PowerState":null,"Links":{"Chassis":[{}]},"MemorySummary":{"TotalSystemMemoryGiB":"x"}}`))
	f.Fuzz(func(_ *testing.T, b []byte) {
		for _, page := range []any{&redfish.ComputerSystem{}, &redfish.Chassis{}, &redfish.Power{},
			&redfish.Thermal{}} {
			_ = json.Unmarshal(b, page)
		}
	})
}
