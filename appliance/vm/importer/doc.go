// Package importer makes definitions of guests (config.Guest) out of what people have:
// libvirt's domain XML, SEAPATH's inventory, and other guests, of which it makes clones.
//
// Nothing is lost without a word. Each element is taken; or left out or replaced, which a Note
// says; or refused by its name, with what would help.
package importer
