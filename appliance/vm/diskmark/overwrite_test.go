package diskmark

import (
	"errors"
	"testing"
)

func TestOverwrittenImagesAreIncompleteUntilAllAreWritten(t *testing.T) {
	i := adopted(t, "raw")
	newest := func() Want { return want(i, "host-a", 6) }
	broken := errors.New("the disk is full")
	if err := Overwrite([]Image{i}, newest, func() error { return broken }); err != broken {
		t.Errorf("Overwrite() = %v; want %v", err, broken)
	}
	wantState(t, i, Incomplete)
	must(t, Overwrite([]Image{i}, newest, func() error { return nil }))
	release, err := i.Open(newest())
	must(t, err)
	defer release()
	if err := Overwrite([]Image{i}, newest, nil); !errors.Is(err, ErrBusy) {
		t.Errorf("Overwrite() of a starting guest's image = %v; want ErrBusy", err)
	}
	wantState(t, i, Intact)
}
