// Package support makes the support bundle: a ZIP file with the logs, the configuration and the state of all hosts.
//
// Three rules keep secrets out. A host includes only its logs and responses that every user may read; it copies no
// other file, so keys, disks, memory, consoles and TPM state are never opened. The configuration keeps only the texts
// that are classified as public. And each file is searched for the site's known secrets before it leaves its host.
package support
