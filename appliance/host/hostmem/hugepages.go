package hostmem

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// HugePages is the size of the huge pages that back a guest's memory, or "" for normal pages. The host's administrator
// reserves huge pages, and they are accounted separately from other memory.
type HugePages string

// Sizes of huge pages on x86-64.
const (
	Huge2M HugePages = "2M"
	Huge1G HugePages = "1G"
)

// MiB returns the size of one page in MiB.
func (h HugePages) MiB() int { return map[HugePages]int{Huge2M: 2, Huge1G: 1024}[h] }

// FreeMiB returns the huge-page memory of this size that is neither used nor reserved by a guest, and the pool's total.
func (h HugePages) FreeMiB() (free, all int) {
	count := func(name string) int {
		b, err := os.ReadFile(fmt.Sprintf("/sys/kernel/mm/hugepages/hugepages-%dkB/%s", h.MiB()<<10, name))
		if err != nil {
			return 0 // the CPU does not support this page size
		}
		n, _ := strconv.Atoi(strings.TrimSpace(string(b))) // the kernel always writes a valid number
		return n
	}
	return (count("free_hugepages") - count("resv_hugepages")) * h.MiB(), count("nr_hugepages") * h.MiB()
}

// FreeHugeMiB returns the free huge-page memory in MiB, by page size.
func FreeHugeMiB() map[HugePages]int {
	free := map[HugePages]int{}
	for _, h := range []HugePages{Huge2M, Huge1G} {
		free[h], _ = h.FreeMiB()
	}
	return free
}
