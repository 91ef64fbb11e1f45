// Package station has what a control centre runs: a client or a receiver for each of a site's channels. It uses the
// real programs where they exist, such as snmpwalk, promtool, tshark and Chromium.
package station
