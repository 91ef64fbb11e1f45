// Package backups backs a site up and restores it. Package backup defines the format.
//
// The server that receives a request runs the whole operation, and signs its record. It asks the host that has a
// guest's current data for that data (source.go), and sends restored files to the hosts that need them (place.go). A
// user's directory is served to it by SFTP over the API, and so are the servers' local backups (local.go). An operation
// is therefore the same for every target.
//
// A restore first writes every file beside its final path and reads it back, and sends its requests as dry runs. Only
// then does it change anything. It makes each change through the API as the requesting user, so all rules for those
// requests apply. Every step can be repeated. Package disks restores from a replica or an image.
//
// The schedule and the alarms follow from the signed records, which every host has.
package backups
