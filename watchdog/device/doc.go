// Package device drives the watchdog device: Linux's /dev/watchdog (Documentation/watchdog/watchdog-api.rst), or the
// simulated power strip of the test bed.
//
// Linux also pets the watchdog implicitly. open(2) and a change of the timeout restart the countdown, and the last
// close(2) without "magic close" pets once more. A driver with neither magic close nor nowayout even stops the
// countdown on close (drivers/watchdog/watchdog_dev.c, watchdog_open and watchdog_release). So a Device is opened only
// when a pet is allowed, and its open file description is passed from process to process instead of being closed.
package device
