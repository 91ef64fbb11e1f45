package importer

import (
	"fmt"
	"strconv"
	"strings"
)

const aList = "a list"

// value of a variable that is of one type only; T's zero where there is none. Another type is
// refused: a value that is left out would change the guest without a word.
func value[T any](i *importer, element string, v any, want string) (of T) {
	of, is := v.(T)
	if !is && v != nil {
		i.reject(element, "%.80s: want %s", fmt.Sprint(v), want)
	}
	return of
}

// number of a variable; 0 for none.
func (i *importer) number(element string, v any) int {
	if v == nil {
		return 0
	}
	n, err := strconv.ParseUint(fmt.Sprint(v), 0, 31) // 0x10, too
	if err != nil {
		i.reject(element, "%.80s: want a whole number", fmt.Sprint(v))
	}
	return int(n)
}

// yes tells whether a variable is true, in one of Ansible's words for it.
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
