package diskmark

import (
	"errors"
	"fmt"
)

// Overwrite calls write, which replaces the content of a stopped guest's images in place, and then gives them the newest
// generation. The images count as incomplete until write has succeeded, so no guest starts on a mixture. write must
// flush the data. The error wraps ErrBusy if an image is in use, and is a *Finding if one does not match its mark.
func Overwrite(images []Image, want func() Want, write func() error) error {
	for _, i := range images {
		if f := i.Inspect(); !f.matches() {
			return &f
		}
	}
	for _, i := range images {
		release, err := i.beginOverwrite()
		if err != nil {
			return err
		}
		defer release()
	}
	if err := write(); err != nil {
		return err
	}
	for _, i := range images {
		a := i.lock()
		err := i.open(Mark{Identity: i.identity(want()), Complete: true})
		if a.Unlock(); err != nil {
			return fmt.Errorf("mark image %s: %w", i.Path, err)
		}
	}
	return nil
}

func (i Image) beginOverwrite() (release func(), err error) {
	a := i.lock()
	defer a.Unlock()
	if err := i.idle(a); err != nil {
		return nil, err
	}
	m := i.inspect().Mark
	m.Complete = false
	if err := errors.Join(i.open(m), remove(i.UndoPath())); err != nil {
		return nil, fmt.Errorf("mark image %s: %w", i.Path, err)
	}
	return a.hold(), nil
}
