package agent

import "slices"

// sortedKeys returns the keys of m in ascending order. It is small enough to be inlined, so that the keys of a small
// map stay on the caller's stack.
func sortedKeys[V any](m map[string]V) []string { return appendSortedKeys(make([]string, 0, 8), m) }

func appendSortedKeys[V any](keys []string, m map[string]V) []string {
	if len(m) == 0 {
		return keys // starting an iteration is costly, and most maps are empty
	}
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}
