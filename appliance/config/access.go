package config

import (
	"fmt"
	"strings"
)

// Access sets the conditions under which users may use the site.
type Access struct {
	// Notice lists the lines of a text that the serial consoles and the web page show before a login, such as a warning
	// against unauthorised use. It has at most 20 lines of at most 200 bytes. Default none.
	Notice []string `yaml:"notice"`
	// IdleTimeoutS is the idle time after which a user's session ends, such as a login at a serial console, or a
	// guest's console or screen, in seconds, 0 to 86400. 0 disables the timeout. Default 900.
	IdleTimeoutS int `yaml:"idle_timeout_s"`
}

// Limits of Access.Notice.
const maxNoticeLines, maxNoticeLine = 20, 200

func (c *checker) access(a Access) {
	c.between("$.access.idle_timeout_s", a.IdleTimeoutS, 0, 86_400)
	c.must(len(a.Notice) <= maxNoticeLines, "$.access.notice", "%d lines, at most %d", len(a.Notice), maxNoticeLines)
	for i, line := range a.Notice {
		c.must(len(line) <= maxNoticeLine, fmt.Sprintf("$.access.notice[%d]", i), "%d bytes, at most %d", len(line),
			maxNoticeLine)
	}
}

// NoticeText returns the notice with a newline after each line.
func (a Access) NoticeText() string {
	if len(a.Notice) == 0 {
		return ""
	}
	return strings.Join(a.Notice, "\n") + "\n"
}
