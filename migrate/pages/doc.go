// Package pages tracks a guest's memory pages at the source of a live migration. It records which pages are queued for
// sending, which are sent, and which are held, meaning that the migration policy has postponed their transfer. The
// package stores no page contents and starts no goroutines. The migrator uses it under a lock and stores the
// contents itself, and package replay uses it with a simulated link.
//
//	        Arrive                      Pop
//	idle ------------> queued ------------------------> idle
//	  |                  ^   Arrive, unchanged since sent --> idle (its queue entry is skipped)
//	  |  Arrive, Hold    |
//	  +--------------> held   PassEnd, Release (see idleQueue); ReleaseAll
//
// A waiting page that arrives again keeps its position, and only its newest content is sent. With ReadAhead, the page
// may leave the queue to be held back:
//
//	queued   Arrive, Hold --> held
//
// A Tag identifies a page's content. Two contents of one page are equal if their tags are equal.
package pages
