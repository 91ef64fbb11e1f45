package hostmem

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// HugePages that a guest's memory is made of; "" for ordinary ones. They are set aside for that by
// whoever looks after the host, and count apart from its other memory.
type HugePages string

// Sizes of huge pages on x86-64.
const (
	Huge2M HugePages = "2M"
	Huge1G HugePages = "1G"
)

// MiB of one page.
func (h HugePages) MiB() int { return map[HugePages]int{Huge2M: 2, Huge1G: 1024}[h] }

// FreeMiB that no guest has or was promised, and all that the host has set aside.
func (h HugePages) FreeMiB() (free, all int) {
	count := func(name string) int {
		b, err := os.ReadFile(fmt.Sprintf("/sys/kernel/mm/hugepages/hugepages-%dkB/%s", h.MiB()<<10, name))
		if err != nil {
			return 0 // the CPU has no pages of this size
		}
		n, _ := strconv.Atoi(strings.TrimSpace(string(b))) // the kernel's own number
		return n
	}
	return (count("free_hugepages") - count("resv_hugepages")) * h.MiB(), count("nr_hugepages") * h.MiB()
}

// FreeHugeMiB are the free huge pages, by their size.
func FreeHugeMiB() map[HugePages]int {
	free := map[HugePages]int{}
	for _, h := range []HugePages{Huge2M, Huge1G} {
		free[h], _ = h.FreeMiB()
	}
	return free
}
