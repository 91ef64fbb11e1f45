// Command protections writes the files of two test protections, as a vendor delivers them. The tutorial uses them.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"bumpless/appliance/testbed/refsite"
)

func main() {
	cache := flag.String("cache", "out/cache", "folder with the protection guest")
	out := flag.String("out", "out/protections", "folder for the files")
	flag.Parse()
	if err := write(*out, *cache); err != nil {
		fmt.Fprintln(os.Stderr, "protections:", err)
		os.Exit(1)
	}
	fmt.Println("the files of main1 and main2 are in", *out)
}

// write makes the paths absolute, because the disks are built in another working directory.
func write(out, cache string) (err error) {
	if out, err = filepath.Abs(out); err != nil {
		return err
	}
	if cache, err = filepath.Abs(cache); err != nil {
		return err
	}
	return refsite.WriteProtections(context.Background(), out, cache)
}
