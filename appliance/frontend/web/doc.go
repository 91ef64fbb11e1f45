// Package web serves the site's web page. It runs in an unprivileged child process of the daemon.
//
// The server renders each page from the newest api.View. A browser that requests the same URL as an event stream gets
// the page again whenever it has changed, and static/page.js merges it into the document. Without an event for five
// seconds, the browser marks everything as out of date.
//
// The daemon checks passwords and holds the sessions. This process passes the token from the cookie on with each
// request, so the daemon authorises and records the request as the real user's.
//
// Each subject has one Go file and its templates. The file registers pages with addPage, forms with addAction or
// addConfirmed, and other handlers with addRaw. All of them require a login.
package web
