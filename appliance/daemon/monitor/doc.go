// Package monitor watches this host and its guests: bridges, hardware health, load,
// guest heartbeats and vCPU wait times. Package daemon runs each monitor as a service (services.go).
package monitor
