package importer

import (
	"fmt"
	"strconv"
	"strings"
)

const aList = "a list"

// value returns the inventory variable v as a T, or the zero value if v is nil. It rejects any other type, because
// ignoring the value would silently change the guest.
func value[T any](i *importer, element string, v any, want string) (of T) {
	of, is := v.(T)
	if !is && v != nil {
		i.reject(element, "%.80s: want %s", fmt.Sprint(v), want)
	}
	return of
}

// number parses an inventory variable as a non-negative integer. It returns 0 if the variable is not set.
func (i *importer) number(element string, v any) int {
	if v == nil {
		return 0
	}
	n, err := strconv.ParseUint(fmt.Sprint(v), 0, 31) // base 0 also accepts hexadecimal, such as 0x10
	if err != nil {
		i.reject(element, "%.80s: want a whole number", fmt.Sprint(v))
	}
	return int(n)
}

// yes parses an inventory variable as a boolean, accepting Ansible's spellings such as "yes" and "on".
func (i *importer) yes(element string, v any) bool {
	switch strings.ToLower(fmt.Sprint(v)) {
	case "true", "yes", "on", "1":
		return true
	case "false", "no", "off", "0", "<nil>", "":
		return false
	}
	i.reject(element, "%.80s: want true or false", fmt.Sprint(v))
	return false
}
