// Package backup reads and writes a site's backups. A backup is a set of named files, which are stored in chunks:
//
//	backups/ID.json   the Index of one backup, in a DSSE envelope that a host has signed
//	data/X/SHA256     a blob: one chunk, or the list of a backup's files, compressed by gzip and encrypted by age
//	damaged/SHA256    an empty file that keeps later backups from using a damaged blob
//	locks/NAME        the time at which a host that writes was last alive
//
// The name of a blob is the SHA-256 hash of its encrypted bytes, and X is the first digit of that name. Backups share
// the blobs of equal chunks, so a backup stores only what has changed. A chunk of zeros is not stored.
//
// The site has only public keys (age-encryption.org/v1). It can write, verify and delete backups, but not read them.
// The index is written last, so an interrupted backup does not exist. The programs age, gzip and jq suffice to read a
// backup; see docs/explanation/backups.md.
//
// A local backup has one guest, and stays on the servers, in a Mirror. Its blobs are not encrypted, because the servers
// have the guest's disks anyway.
package backup
