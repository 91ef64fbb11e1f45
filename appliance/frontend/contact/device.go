package contact

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"bumpless/appliance/config"
)

// Settings are the settings of the front end.
type Settings = config.Contact

// Open returns the output, set to low. It needs root. The caller must close the file as soon as the front end's process
// has it.
func Open(c config.Contact) (f *os.File, err error) {
	var device unix.Stat_t
	if err = unix.Stat(c.Device, &device); err == nil && c.GPIO() {
		f, err = openGPIO(c.Device, c.Line)
	} else if err == nil {
		f, err = openSerial(c.Device, device)
	}
	if err != nil {
		return nil, fmt.Errorf("open the alarm contact %s: %w", c.Device, err)
	}
	return f, nil
}

// checkSerial returns an error unless the device is a terminal that the kernel does not use as its console. It does not
// open the device: opening a watchdog would arm it.
func checkSerial(device unix.Stat_t) error {
	dir := fmt.Sprintf("/sys/dev/char/%d:%d", unix.Major(device.Rdev), unix.Minor(device.Rdev))
	class, _ := os.Readlink(dir + "/subsystem") // without the link, the device is no serial port
	if device.Mode&unix.S_IFMT != unix.S_IFCHR || !strings.HasSuffix(class, "/tty") {
		return errors.New("it is neither a serial port nor a GPIO chip")
	}
	if console, _ := os.ReadFile(dir + "/console"); string(console) == "Y\n" { // USB ports do not have the file
		return errors.New("it is the kernel's console, whose DTR stays high when it is closed: use another port")
	}
	return nil
}

func openSerial(path string, device unix.Stat_t) (*os.File, error) {
	if err := checkSerial(device); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if err := prepareSerial(f); err != nil {
		f.Close()
		return nil, fmt.Errorf("set its DTR line: %w", err)
	}
	return f, nil
}

func prepareSerial(f *os.File) error {
	if err := setDTR(f, false); err != nil { // opening the port has raised DTR
		return err
	}
	// HUPCL lowers DTR at the last close. With the speed 0, which the port keeps, later opens do not raise DTR. Without
	// input processing nothing is echoed, so no pending output can delay the close.
	settings := unix.Termios{Cflag: unix.B0 | unix.CS8 | unix.CLOCAL | unix.HUPCL}
	if err := ioctl(f, unix.TCSETS, unsafe.Pointer(&settings)); err != nil {
		return err
	}
	return ioctl(f, unix.TIOCEXCL, nil) // another open descriptor would prevent the last close
}

func setDTR(f *os.File, high bool) error {
	request, line := uintptr(unix.TIOCMBIC), int32(unix.TIOCM_DTR)
	if high {
		request = unix.TIOCMBIS
	}
	return ioctl(f, request, unsafe.Pointer(&line))
}

// gpioOutput is GPIO_V2_LINE_FLAG_OUTPUT of linux/gpio.h.
const gpioOutput = 1 << 3

// openGPIO returns a descriptor of one line, which gives no access to the chip's other lines.
func openGPIO(path string, line int) (*os.File, error) {
	chip, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer chip.Close()
	r := unix.GPIOV2LineRequest{Num_lines: 1, Config: unix.GPIOV2LineConfig{Flags: gpioOutput}}
	r.Offsets[0] = uint32(line)
	copy(r.Consumer[:], "bumpless")
	if err := ioctl(chip, unix.GPIO_V2_GET_LINE_IOCTL, unsafe.Pointer(&r)); err != nil {
		return nil, fmt.Errorf("request line %d as an output: %w", line, err)
	}
	return os.NewFile(uintptr(r.Fd), path), nil
}

func setGPIO(f *os.File, high bool) error {
	values := unix.GPIOV2LineValues{Mask: 1}
	if high {
		values.Bits = 1
	}
	return ioctl(f, unix.GPIO_V2_LINE_SET_VALUES_IOCTL, unsafe.Pointer(&values))
}

func ioctl(f *os.File, request uintptr, argument unsafe.Pointer) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), request, uintptr(argument)); errno != 0 {
		return errno
	}
	return nil
}
