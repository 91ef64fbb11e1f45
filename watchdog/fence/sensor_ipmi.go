package fence

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bougou/go-ipmi/pkg/client"
	"github.com/bougou/go-ipmi/pkg/types"
)

// ipmiBoard reads a BMC's sensors by IPMI over the LAN. It uses the same session as the power commands.
type ipmiBoard struct {
	*ipmi
	sensors sensorTable
}

func (b *ipmiBoard) Sensors(ctx context.Context) (list []Sensor, err error) {
	err = b.do(ctx, func(c *client.Client) error {
		list, err = b.sensors.read(ctx, c)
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
	list, err := b.sensors.read(ctx, b.client)
	if err != nil {
		b.Close()
		return nil, fmt.Errorf("read the BMC's sensors: %w", err)
	}
	return list, nil
}

// Close implements Board.
func (b *LocalBoard) Close() {
	if b.client != nil {
		_ = b.client.Close(context.Background()) // this only closes the device file
		b.client, b.sensors = nil, sensorTable{}
	}
}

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

func (t *sensorTable) read(ctx context.Context, c *client.Client) (list []Sensor, err error) {
	if t.records == nil {
		if t.records, err = sensorRecords(ctx, c); err != nil {
			return nil, err
		}
	}
	for _, r := range t.records {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		s, ok, err := r.read(ctx, c)
		if err != nil {
			return nil, fmt.Errorf("sensor %.60q: %w", r.name, err)
		}
		if ok {
			list = append(list, s)
		}
	}
	return list, nil
}

func sensorRecords(ctx context.Context, c *client.Client) ([]record, error) {
	list := []record{}
	next := uint16(0)
	for range maxRecords {
		sdr, err := c.GetSDREnhanced(ctx, next)
		if refused := (*types.ResponseError)(nil); next == 0 && errors.As(err, &refused) {
			return list, nil // the BMC has no sensors
		}
		if err != nil {
			return nil, fmt.Errorf("read the list of sensors: %w", err)
		}
		if r, ok := recordOf(sdr); ok {
			// Sensors with the same name are numbered. A sensor must keep its number even if an earlier sensor of that
			// name has no reading.
			if slices.ContainsFunc(list, func(other record) bool { return other.name == r.name }) {
				r.name = fmt.Sprintf("%s (sensor %d)", r.name, r.number)
			}
			list = append(list, r)
		}
		if next = sdr.NextRecordID; next == 0xffff {
			return list, nil
		}
	}
	return nil, fmt.Errorf("read the list of sensors: more than %d records", maxRecords)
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
func (r record) read(ctx context.Context, c *client.Client) (s Sensor, ok bool, err error) {
	to := (&client.CommandContext{}).WithResponderAddr(uint8(r.owner.OwnerID())).WithResponderLUN(uint8(r.owner.LUN()))
	answer, err := c.GetSensorReading(client.WithCommandContext(ctx, to), r.number)
	var refused *types.ResponseError
	switch {
	case errors.As(err, &refused): // the part is not plugged in
		return s, false, nil
	case err != nil:
		return s, false, err
	case answer.SensorScanningDisabled || answer.ReadingUnavailable:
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
