package fence

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bougou/go-ipmi/pkg/client"
	"github.com/bougou/go-ipmi/pkg/command/sensor"
	"github.com/bougou/go-ipmi/pkg/types"

	"bumpless/watchdog/fence/rmcp"
)

// Sensors implements Board.
func (d *ipmi) Sensors(ctx context.Context) (list []Sensor, err error) {
	err = d.do(ctx, func(s *rmcp.Session) error {
		list, err = d.sensors.read(ctx, s.Do)
		return err
	})
	return list, err
}

// LocalBoard reads the sensors of this machine's own BMC through the kernel's driver
// (/dev/ipmi0). It needs no password. It is not safe for concurrent use.
type LocalBoard struct {
	client  *client.Client // nil while there is no connection
	sensors sensorTable
}

// Sensors implements Board.
func (b *LocalBoard) Sensors(ctx context.Context) ([]Sensor, error) {
	if b.client == nil {
		c, err := client.NewOpenClient()
		if err == nil {
			err = c.Connect(ctx)
		}
		if err != nil {
			return nil, fmt.Errorf("open the BMC's driver: %w", err)
		}
		b.client = c
	}
	list, err := b.sensors.read(ctx, b.do)
	if err != nil {
		b.Close()
		return nil, fmt.Errorf("read the BMC's sensors: %w", err)
	}
	return list, nil
}

// do is the command function of the kernel's driver.
func (b *LocalBoard) do(ctx context.Context, r rmcp.Request) ([]byte, error) {
	if r.Responder != 0 {
		ctx = client.WithCommandContext(ctx, (&client.CommandContext{}).WithResponderAddr(r.Responder).WithResponderLUN(r.LUN))
	}
	reply, err := b.client.RawCommand(ctx, types.NetFn(r.NetFn), r.Command, r.Data, "")
	if code, ok := types.IsResponseError(err); ok {
		return nil, rmcp.Code(code.CompletionCode())
	}
	if err != nil {
		return nil, err
	}
	return reply.Response, nil
}

// Close implements Board.
func (b *LocalBoard) Close() {
	if b.client != nil {
		_ = b.client.Close(context.Background()) // this only closes the device file
		b.client, b.sensors = nil, sensorTable{}
	}
}

// commandFunc executes an IPMI command like rmcp.Session.Do.
type commandFunc func(context.Context, rmcp.Request) ([]byte, error)

// maxRecords is the most sensor records that are read from a BMC. Large servers have about 300.
const maxRecords = 2048

// sensorTable caches the BMC's list of sensors (SDR repository, IPMI 2.0, 33). Reading the list takes several requests
// per sensor, while reading a value takes one.
type sensorTable struct{ records []record }

type record struct {
	name      string
	number    uint8
	kind      types.SensorType
	event     types.EventReadingType
	owner     types.GeneratorID
	value     func(raw uint8) string
	threshold bool
}

func (t *sensorTable) read(ctx context.Context, do commandFunc) (list []Sensor, err error) {
	if t.records == nil {
		if t.records, err = sensorRecords(ctx, do); err != nil {
			return nil, err
		}
	}
	for _, r := range t.records {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		s, ok, err := r.read(ctx, do)
		if err != nil {
			return nil, fmt.Errorf("sensor %.60q: %w", r.name, err)
		}
		if ok {
			list = append(list, s)
		}
	}
	return list, nil
}

func sensorRecords(ctx context.Context, do commandFunc) ([]record, error) {
	list := []record{}
	next := uint16(0)
	for range maxRecords {
		data, following, err := readRecord(ctx, do, next)
		if next == 0 && refused(err) {
			return list, nil // the BMC has no sensors
		}
		if err != nil {
			return nil, fmt.Errorf("read the list of sensors: %w", err)
		}
		if r, ok := parseRecord(data); ok {
			// Sensors with the same name are numbered. A sensor must keep its number even if an earlier sensor of that
			// name has no reading.
			if slices.ContainsFunc(list, func(other record) bool { return other.name == r.name }) {
				r.name = fmt.Sprintf("%s (sensor %d)", r.name, r.number)
			}
			list = append(list, r)
		}
		if next = following; next == 0xffff {
			return list, nil
		}
	}
	return nil, fmt.Errorf("read the list of sensors: more than %d records", maxRecords)
}

// readRecord returns a sensor record and the ID of the next record (IPMI 2.0, 33.12). It reads the record in pieces if
// the BMC cannot return it in one reply.
func readRecord(ctx context.Context, do commandFunc, id uint16) (data []byte, next uint16, err error) {
	const headerBytes, wholeRecord, tooLong = 5, 0xff, rmcp.Code(0xca)
	reservation := []byte{0, 0}
	read := func(count int) error {
		reply, err := do(ctx, rmcp.Request{NetFn: rmcp.NetFnStorage, Command: getSDR,
			Data: []byte{reservation[0], reservation[1], byte(id), byte(id >> 8), byte(len(data)), byte(count)}})
		if err != nil {
			return err
		}
		if len(reply) < 3 {
			return errShortReply
		}
		next, data = binary.LittleEndian.Uint16(reply), append(data, reply[2:]...)
		return nil
	}
	if err = read(wholeRecord); !errors.Is(err, tooLong) {
		return data, next, err
	}
	reply, err := do(ctx, rmcp.Request{NetFn: rmcp.NetFnStorage, Command: reserveSDR})
	if err != nil && !refused(err) { // a BMC without reservations accepts the ID 0
		return nil, 0, err
	}
	copy(reservation, reply)
	for size := headerBytes; len(data) < size; {
		if err := read(min(size-len(data), maxRead)); err != nil {
			return nil, 0, err
		}
		if len(data) >= headerBytes {
			size = min(headerBytes+int(data[4]), wholeRecord)
		}
	}
	return data, next, nil
}

// parseRecord decodes a sensor record. ok is false if the record is damaged, or describes no monitored sensor.
func parseRecord(data []byte) (r record, ok bool) {
	const full, compact = 1, 2 // record types (IPMI 2.0, 43.1 and 43.2)
	if len(data) < 5 || data[3] != full && data[3] != compact {
		return r, false
	}
	sdr, err := types.ParseSDR(data, 0)
	if err != nil {
		return r, false
	}
	return recordOf(sdr)
}

// watched holds the sensor types that are monitored. The other types report buttons, boots and logs.
var watched = map[types.SensorType]bool{
	types.SensorTypeTemperature:   true,
	types.SensorTypeVoltage:       true,
	types.SensorTypeCurrent:       true,
	types.SensorTypeFan:           true,
	types.SensorTypeProcessor:     true,
	types.SensorTypePowerSupply:   true,
	types.SensorTypePowerUnit:     true,
	types.SensorTypeCollingDevice: true,
	types.SensorTypeMemory:        true,
	types.SensorTypeDriveSlot:     true,
}

func recordOf(sdr *types.SDR) (r record, ok bool) {
	switch {
	case sdr == nil:
		return r, false
	case sdr.Full != nil:
		f := sdr.Full
		r = record{
			number: uint8(f.SensorNumber),
			kind:   f.SensorType,
			event:  f.SensorEventReadingType,
			owner:  f.GeneratorID,
		}
		r.value = func(raw uint8) string {
			return fmt.Sprintf("%.4g %s",
				types.ConvertReading(raw, f.SensorUnit.AnalogDataFormat, f.ReadingFactors, f.LinearizationFunc),
				f.SensorUnit)
		}
	case sdr.Compact != nil:
		f := sdr.Compact
		r = record{
			number: uint8(f.SensorNumber),
			kind:   f.SensorType,
			event:  f.SensorEventReadingType,
			owner:  f.GeneratorID,
		}
	default:
		return r, false
	}
	r.name, r.threshold = printable(sdr.SensorName()), r.event.IsThreshold()
	return r, watched[r.kind]
}

// printable removes everything except printable ASCII from text. A BMC may send arbitrary bytes.
func printable(text string) string {
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return -1
		}
		return r
	}, text))
}

// read returns the sensor's current reading. ok is false if no reading is available.
func (r record) read(ctx context.Context, do commandFunc) (s Sensor, ok bool, err error) {
	reply, err := do(ctx, rmcp.Request{NetFn: rmcp.NetFnSensor, Command: getSensorReading, Data: []byte{r.number},
		Responder: uint8(r.owner.OwnerID()), LUN: uint8(r.owner.LUN())})
	var answer sensor.GetSensorReadingResponse
	switch {
	case refused(err): // the part is not plugged in
		return s, false, nil
	case err != nil:
		return s, false, err
	case answer.Unpack(reply) != nil || answer.SensorScanningDisabled || answer.ReadingUnavailable:
		return s, false, nil
	}
	s = Sensor{Name: r.name, Kind: SensorOther}
	if r.kind == types.SensorTypeTemperature {
		s.Kind = SensorTemperature
	}
	if r.threshold {
		s.Severity = severities[answer.ThresholdStatus()]
		if s.Kind == SensorTemperature && slices.Contains(lowerThresholds, answer.ThresholdStatus()) {
			s.Kind = SensorCold
		}
		if r.value != nil {
			s.State = r.value(answer.Reading)
		}
		return s, true, nil
	}
	var states []string
	for _, offset := range answer.ActiveStates.TrueEvents() {
		state, severity := r.state(offset)
		states, s.Severity = append(states, state), max(s.Severity, severity)
	}
	s.State = strings.Join(states, ", ")
	return s, true, nil
}

var lowerThresholds = []types.SensorThresholdStatus{
	types.SensorThresholdStatus_LNC, types.SensorThresholdStatus_LCR, types.SensorThresholdStatus_LNR,
}

var severities = map[types.SensorThresholdStatus]int{
	types.SensorThresholdStatus_LNC: SeverityNonCritical, types.SensorThresholdStatus_UNC: SeverityNonCritical,
	types.SensorThresholdStatus_LCR: SeverityCritical, types.SensorThresholdStatus_UCR: SeverityCritical,
	types.SensorThresholdStatus_LNR: SeverityNonRecoverable, types.SensorThresholdStatus_UNR: SeverityNonRecoverable,
}

// standby is the state of a power supply that sleeps until it is needed (IPMI 2.0, table 42-3).
const standby = 7

// state returns the name and the severity of a discrete sensor's state.
func (r record) state(offset uint8) (string, int) {
	e := r.event.EventForOffset(r.kind, offset)
	if e == nil { // vendor-specific state
		return fmt.Sprintf("state %d", offset), SeverityFine
	}
	severity := e.AssertionSeverity
	if severity == "" {
		if severity = e.AssertionSeverityMap[r.kind]; severity == "" {
			severity = e.AssertionSeverityMap[types.SensorTypeReserved]
		}
	}
	bad := severity == types.EventSeverityWarning || severity == types.EventSeverityCritical ||
		severity == types.EventSeverityDegraded || severity == types.EventSeverityNonFatal
	if !bad || r.kind == types.SensorTypePowerSupply && offset == standby {
		return e.EventName, SeverityFine
	}
	return e.EventName, SeverityNonCritical
}
