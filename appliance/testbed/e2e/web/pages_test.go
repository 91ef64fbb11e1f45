package web

// pages lists the pages that the test of a real site opens and checks, beside the pages of its maintenance.
var pages = []struct{ name, path string }{
	{"moves", "/moves"},
	{"guests", "/guests"},
	{"guest", "/guests/prot1"},
	{"add-guest", "/add-guest"},
	{"console", "/guests/prot1/console"},
	{"health", "/health"},
	{"streams", "/streams"},
	{"drills", "/drills"},
	{"records", "/records"},
	{"audit", "/audit"},
	{"backups", "/backups"},
	{"updates", "/updates"},
	{"docs", "/docs/"},
}
