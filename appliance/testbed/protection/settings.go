package protection

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"bumpless/iec61850/ether"
)

// Settings configures the protection guest. It is passed on the kernel command line as bumpless.NAME=VALUE words.
type Settings struct {
	GoosePeriod  time.Duration
	GooseAPPID   uint16
	GooseDst     ether.Addr
	GooseVLAN    uint16
	GocbRef      string
	SvID         string // "" means that the guest subscribes to no Sampled Values
	SvRatePerS   uint16
	VerifyPassMs int // one pass over all memory takes at least this long
	Dirty        []Region
	// WorkInterval is how often the memory and the disk are written and verified. 0 derives it from GoosePeriod.
	WorkInterval time.Duration
	// TripRef is the control block of the trip stream, or "" for no such stream. The stream goes to GooseDst.
	// TripMaxTime is the interval between its frames while nothing changes.
	TripRef     string
	TripMaxTime time.Duration
	// BootDelay delays the start of the application, as the long boot of a real relay does.
	BootDelay time.Duration
	// Mode is the publishing mode after a boot. With Silent, the guest never publishes.
	Mode Mode
	// DiskMiB is how much of its disk the guest overwrites, if it has one. DiskWritesPerS is the rate of block writes.
	DiskMiB, DiskWritesPerS int
	// Disk names the disk or partition that the guest overwrites, such as vda2. "" selects the first disk that does not
	// hold the workload programs.
	Disk string
	// Load names a workload from Loads. Its programs are in a Debian file system on the guest's first disk. "" means
	// that the guest has neither a workload nor that disk.
	Load string
}

// TripMinTime is the interval between the GOOSE frame that reports a new trip state and its first repetition.
const TripMinTime = 4 * time.Millisecond

// TripAPPID returns the APPID of the trip stream.
func (s Settings) TripAPPID() uint16 { return s.GooseAPPID + 0x100 }

// TripDataSetRef returns the reference of the trip stream's data set.
func (s Settings) TripDataSetRef() string {
	node, _, _ := strings.Cut(s.TripRef, "$")
	return node + "$dsTrip"
}

// Loads lists the workloads that the guest can run.
var Loads = []string{LoadRedis, LoadPostgreSQL, LoadCompile}

// Names of the workloads.
const (
	LoadRedis      = "redis"
	LoadPostgreSQL = "postgresql"
	LoadCompile    = "compile"
)

// Region is an area of memory that the guest keeps dirtying.
type Region struct {
	Name       string
	MiB        int
	PagesPerS  int
	WriteBytes int // bytes changed in each page write; PageSize rewrites the entire page
}

// PageSize is the size of a memory page in bytes.
const PageSize = 4096

// Limits on the number, size and write rate of regions.
const (
	maxRegions   = 8
	maxRegionMiB = 16 << 10
	maxPagesPerS = 1 << 20
)

// Defaults returns the default settings: GOOSE every 10 ms, a small hot memory region and a larger warm one.
func Defaults() Settings {
	return Settings{
		GoosePeriod: 10 * time.Millisecond, GooseAPPID: 0x1001,
		GooseDst: ether.Addr{0x01, 0x0c, 0xcd, 0x01, 0x00, 0x01}, GooseVLAN: 0,
		GocbRef: "PROT1LD0/LLN0$GO$gcbTrip", SvID: "MU01", SvRatePerS: 4000, VerifyPassMs: 2000,
		Dirty:   []Region{{"hot", 2, 500, PageSize}, {"warm", 16, 500, 64}},
		DiskMiB: 8, DiskWritesPerS: 50, TripMaxTime: time.Second, Mode: Publishes,
	}
}

// CommandLine returns the settings as kernel command line parameters.
func (s Settings) CommandLine() string {
	var regions []string
	for _, r := range s.Dirty {
		regions = append(regions, fmt.Sprintf("%s:%d:%d:%d", r.Name, r.MiB, r.PagesPerS, r.WriteBytes))
	}
	words := []string{
		fmt.Sprintf("goose_period_us=%d", s.GoosePeriod.Microseconds()),
		fmt.Sprintf("goose_appid=%d", s.GooseAPPID),
		"goose_dst=" + s.GooseDst.String(),
		fmt.Sprintf("goose_vlan=%d", s.GooseVLAN),
		"gocb_ref=" + s.GocbRef,
		"sv_id=" + s.SvID,
		fmt.Sprintf("sv_rate=%d", s.SvRatePerS),
		fmt.Sprintf("verify_pass_ms=%d", s.VerifyPassMs),
		"dirty=" + strings.Join(regions, ","),
		fmt.Sprintf("disk_mib=%d", s.DiskMiB),
		fmt.Sprintf("disk_writes_per_s=%d", s.DiskWritesPerS),
	}
	if s.Load != "" {
		words = append(words, "load="+s.Load)
	}
	if s.Disk != "" {
		words = append(words, "disk="+s.Disk)
	}
	if s.TripRef != "" {
		words = append(words, "trip_ref="+s.TripRef, fmt.Sprintf("trip_max_ms=%d", s.TripMaxTime.Milliseconds()))
	}
	if s.WorkInterval > 0 {
		words = append(words, fmt.Sprintf("work_ms=%d", s.WorkInterval.Milliseconds()))
	}
	if s.BootDelay > 0 {
		words = append(words, fmt.Sprintf("boot_delay_ms=%d", s.BootDelay.Milliseconds()))
	}
	if s.Mode != "" && s.Mode != Publishes {
		words = append(words, "mode="+string(s.Mode))
	}
	return "bumpless." + strings.Join(words, " bumpless.")
}

// ParseCommandLine reads the settings from a kernel command line. Missing settings keep their defaults.
func ParseCommandLine(line string) (Settings, error) {
	s := Defaults()
	for _, word := range strings.Fields(line) {
		rest, ours := strings.CutPrefix(word, "bumpless.")
		if !ours {
			continue
		}
		name, value, _ := strings.Cut(rest, "=")
		if err := s.set(name, value); err != nil {
			return s, fmt.Errorf("kernel command line, bumpless.%s: %w", name, err)
		}
	}
	return s, nil
}

func (s *Settings) set(name, value string) (err error) {
	switch name {
	case "goose_period_us":
		var us int
		us, err = number(value, 1000, 60_000_000)
		s.GoosePeriod = time.Duration(us) * time.Microsecond
	case "goose_appid":
		var n int
		n, err = number(value, 0, 0xffff)
		s.GooseAPPID = uint16(n)
	case "goose_dst":
		s.GooseDst, err = ether.ParseAddr(value)
	case "goose_vlan":
		var n int
		n, err = number(value, 0, 4094)
		s.GooseVLAN = uint16(n)
	case "gocb_ref":
		s.GocbRef = value
	case "sv_id":
		s.SvID = value
	case "sv_rate":
		var n int
		n, err = number(value, 2, 0xffff)
		s.SvRatePerS = uint16(n)
	case "verify_pass_ms":
		s.VerifyPassMs, err = number(value, 10, 3_600_000)
	case "disk_mib":
		s.DiskMiB, err = number(value, 0, maxRegionMiB)
	case "disk":
		s.Disk = value
	case "trip_ref":
		s.TripRef = value
	case "trip_max_ms":
		s.TripMaxTime, err = milliseconds(value, 10)
	case "work_ms":
		s.WorkInterval, err = milliseconds(value, 0)
	case "boot_delay_ms":
		s.BootDelay, err = milliseconds(value, 0)
	case "mode":
		if s.Mode = Mode(value); !slices.Contains(Modes, s.Mode) {
			err = fmt.Errorf("unknown mode %q, want one of %v", value, Modes)
		}
	case "disk_writes_per_s":
		s.DiskWritesPerS, err = number(value, 0, 100_000)
	case "load":
		if s.Load = value; !slices.Contains(Loads, value) {
			err = fmt.Errorf("unknown load %q, want one of %v", value, Loads)
		}
	case "dirty":
		s.Dirty, err = parseRegions(value)
	default:
		err = fmt.Errorf("no such setting")
	}
	return err
}

func parseRegions(value string) ([]Region, error) {
	if value == "" {
		return nil, nil
	}
	parts := strings.Split(value, ",")
	if len(parts) > maxRegions {
		return nil, fmt.Errorf("%d regions, at most %d are allowed", len(parts), maxRegions)
	}
	var regions []Region
	for _, p := range parts {
		f := strings.Split(p, ":")
		if len(f) != 4 {
			return nil, fmt.Errorf("region %q is not NAME:MIB:PAGES_PER_S:WRITE_BYTES", p)
		}
		mib, err1 := number(f[1], 1, maxRegionMiB)
		rate, err2 := number(f[2], 0, maxPagesPerS)
		size, err3 := number(f[3], 8, PageSize)
		for _, err := range []error{err1, err2, err3} {
			if err != nil {
				return nil, fmt.Errorf("region %q: %w", p, err)
			}
		}
		regions = append(regions, Region{f[0], mib, rate, size})
	}
	return regions, nil
}

// milliseconds parses a number of milliseconds from low up to one hour.
func milliseconds(s string, low int) (time.Duration, error) {
	n, err := number(s, low, 3_600_000)
	return time.Duration(n) * time.Millisecond, err
}

func number(s string, low, high int) (int, error) {
	n, err := strconv.Atoi(s)
	if err != nil || n < low || n > high {
		return 0, fmt.Errorf("%q is not a number from %d to %d", s, low, high)
	}
	return n, nil
}
