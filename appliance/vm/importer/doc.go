// Package importer creates guest definitions (config.Guest) from libvirt domain XML.
//
// Nothing is dropped silently. Reading an element or an attribute marks it as taken. Everything else is
// then handled by a table of rules, which reports it with a Note or refuses it. What has no rule is refused.
package importer
