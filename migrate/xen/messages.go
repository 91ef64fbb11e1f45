package xen

// The handshake messages between the sending and the receiving xl (tools/xl/xl.h). All except the banner end with a
// zero byte.
const (
	banner    = "xl migration receiver ready, send binary domain data.\n"
	readyText = "domain received, ready to unpause\x00"
	goText    = "domain is yours, you are cleared to unpause\x00"
	report    = "my copy unpause results are as follows\x00" // followed by a status byte, 0 if the guest runs
)
