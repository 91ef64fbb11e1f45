package system

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/config"
)

func TestASettingIsAppliedAgainOnlyWhenItChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var site config.Site
		var loadErr error
		var applied []string
		var contexts []context.Context
		followSite(t.Context(), func() (config.Site, config.Host, error) {
			mu.Lock()
			defer mu.Unlock()
			return site, config.Host{}, loadErr
		}, []siteSetting{{
			value: func(s config.Site, _ config.Host) any { return s.Site },
			apply: func(ctx context.Context, s config.Site, _ config.Host) {
				applied, contexts = append(applied, s.Site), append(contexts, ctx)
			},
		}})
		change := func(s config.Site, err error) {
			mu.Lock()
			site, loadErr = s, err
			mu.Unlock()
			time.Sleep(followInterval)
			synctest.Wait()
		}
		change(config.Site{Site: "a"}, nil)
		change(config.Site{Site: "a", Revision: 2}, nil)
		change(config.Site{}, errors.New("unreadable"))
		change(config.Site{Site: "b"}, nil)
		if want := []string{"", "a", "b"}; !slices.Equal(applied, want) {
			t.Fatalf("applied %q; want %q", applied, want)
		}
		if contexts[1].Err() == nil || contexts[2].Err() != nil {
			t.Errorf("contexts = %v, %v; want only the newest one to be live", contexts[1].Err(), contexts[2].Err())
		}
	})
}
