// Package stationbus monitors the GOOSE and Sampled Values frames that guests publish on the station bus.
//
// It supervises the configured streams of each guest; package watchdog/deadline decides whether they are on time.
// Evidence combines the servers' reports into the one answer to whether a guest is able to trip.
// Before a planned stop, it checks that the guest's partners are ready to trip and that no GOOSE event is being
// retransmitted. It also measures the blackout of a move or failover for the signed records, and the time until a
// moved guest sends its first frame.
package stationbus
