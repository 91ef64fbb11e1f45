// Package importer creates guest definitions (config.Guest) from libvirt domain XML, from SEAPATH inventories, and
// from existing guests (cloning).
//
// Nothing is dropped silently. Each element is either imported, omitted or replaced with an explanatory Note, or
// rejected with an error that names the element and suggests a fix.
package importer
