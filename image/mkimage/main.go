// Command mkimage builds the appliance's disk image from Debian packages, the initrd program and the bumpless program.
// It needs neither root privileges nor mounts.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"

	"bumpless/image/build"
)

func main() {
	var o build.ApplianceOptions
	flag.StringVar(&o.CacheDir, "cache", "out/cache", "folder for downloaded packages")
	flag.StringVar(&o.OutDir, "out", "out/image", "folder for the image")
	flag.StringVar(&o.Init, "init", "out/image/init", "static program that the kernel starts")
	flag.StringVar(&o.Program, "program", "out/image/bumpless", "program that runs the appliance")
	flag.StringVar(&o.Version, "version", "", "version of the release")
	flag.IntVar(&o.Security, "security", 1, "security level; a host refuses a release with a lower level than its own")
	flag.Func("embedded", "`file` with the package URLs of the program's libraries that are not Go modules",
		func(path string) error {
			text, err := os.ReadFile(path)
			o.Embedded = strings.Fields(string(text))
			return err
		})
	keys := flag.String("keys", "out/keys", "folder with sign.key, sign.crt and update.key")
	generate := flag.Bool("generate-keys", false, "generate the keys that the folder lacks")
	development := flag.Bool("development", false, "like -generate-keys, but a release refuses the keys")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := make(ctx, o, *keys, *generate, *development); err != nil {
		fmt.Fprintln(os.Stderr, "mkimage:", err)
		os.Exit(1)
	}
}

func make(ctx context.Context, o build.ApplianceOptions, keys string, generate, development bool) (err error) {
	if development {
		err = build.GenerateKeys(keys, build.DevelopmentOwner)
	} else if generate {
		err = build.GenerateKeys(keys, build.ReleaseOwner)
	}
	if err == nil {
		err = o.OpenKeys(keys)
	}
	if err != nil {
		return err
	}
	o.Progress = func(step string) { fmt.Println("image:", step) }
	a, err := build.Image(ctx, o)
	if err != nil {
		return err
	}
	fmt.Printf("image: %s, version %s, %d packages; update: %s\n", a.Image, o.Version, len(a.Packages), a.Bundle)
	return nil
}
