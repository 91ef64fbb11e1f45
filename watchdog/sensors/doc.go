// Package sensors reads a machine's hardware sensors: memory errors, disks, temperatures, the BMC, PCIe, network
// ports, PTP, resource pressure and the state directory. Package health evaluates the values.
//
// A Source returns ErrAbsent if the machine lacks its hardware. A Poller limits the duration of a poll. It reports a
// source that hangs, without delaying the others.
//
// All paths are relative to a root, which is / on a real machine. Tests and drills use a fixture directory as the
// root. In a fixture, a device is a regular file that holds the device's response: dev/nvme0 has the 512 bytes of log
// page 02h (`nvme smart-log -o binary`), dev/sda has the 512 bytes of SMART READ DATA, and dev/ipmi0 has a JSON list
// of fence.Sensor.
package sensors
