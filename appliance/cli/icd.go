//go:build linux

package cli

import (
	"cmp"
	"context"
	"errors"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/frontend/ied"
)

// exportICD returns the SCL file of the daemon's host. It uses the daemon's view, as the IEC 61850 server does.
func exportICD(t *target) (string, error) {
	conn, err := t.open()
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(context.Background(), api.CallTimeout)
	defer cancel()
	shown, err := api.GetConfig.Call(ctx, conn, api.Nothing{})
	if err != nil {
		return "", err
	}
	if shown.Revision == 0 {
		return "", errors.New("the cluster has no configuration yet, so its hosts have no numbers: run " +
			"`bumpless site create`")
	}
	site, err := config.Parse("the configuration", []byte(shown.Text))
	if err != nil {
		return "", err
	}
	var view *api.View
	err = api.WatchView.Call(ctx, conn, api.Nothing{}, func(v api.View) {
		view = cmp.Or(view, &v)
		cancel()
	})
	if view == nil {
		return "", errors.Join(errors.New("the daemon has not sent the state of the site"), err)
	}
	return ied.ICD(site, *view)
}
