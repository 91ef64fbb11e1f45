package system

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/host/atomicfile"
	"bumpless/image/disk"
	"bumpless/image/efivars"
)

// bundleFile stores an update bundle while it is uploaded.
const bundleFile = dataDir + "/update.bundle"

// updatingFile contains the target version while a rolling update has this host out of service.
const updatingFile = dataDir + "/update.turn"

// maxBundle is the maximum size of a bundle in bytes: one root partition plus the boot partition.
const maxBundle = disk.RootSize + disk.ESPSize

// responseDelay gives a response time to reach the client before the host reboots or restarts a service.
const responseDelay = time.Second

// service handles the requests about this machine, which the daemon forwards to it.
type service struct {
	machine *machine
	boot    string

	supplying sync.Mutex // held during ReadBundle

	mu         sync.Mutex
	installing bool
	problem    string
}

func (m *machine) serve() error {
	_ = os.Remove(bundleFile) // remove any partial upload from before a restart
	if err := os.Remove(api.MachineSocket); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	l, err := net.Listen("unix", api.MachineSocket)
	if err != nil {
		return err
	}
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return err
	}
	mux := api.NewMux(m.log)
	(&service{machine: m, boot: string(id[:len(id)-1])}).register(mux)
	return rpc.NewServer("this machine", mux, m.log).Serve(l, nil)
}

func (s *service) register(mux *api.Mux) {
	api.Handle(mux, api.GetVersions, api.IgnoreCaller(s.Versions))
	api.Handle(mux, api.MarkUpdating, api.IgnoreCaller(s.MarkUpdating))
	api.Handle(mux, api.UploadBundle, api.IgnoreCaller(s.WriteBundle))
	api.Handle(mux, api.ReadBundle, api.IgnoreCaller(s.ReadBundle))
	api.Handle(mux, api.InstallBundle, api.IgnoreCaller(s.Install))
	api.Handle(mux, api.Reboot, api.IgnoreRequest(s.Restart))
}

func (s *service) Versions(context.Context, api.VersionsRequest) (api.Versions, error) {
	state, err := efivars.Load(efivars.Dir)
	if err != nil {
		return api.Versions{}, err
	}
	turn, _ := os.ReadFile(updatingFile) // the file exists only during an update
	s.mu.Lock()
	defer s.mu.Unlock()
	return api.Versions{
		UpdatingTo: string(turn),
		Running:    runningVersion(),
		Good:       state.Good,
		Previous:   state.Previous,
		Trial:      state.Trial,
		Refused:    state.Refused,
		Ended:      string(state.Ended),
		Installing: s.installing,
		Problem:    s.problem,
		Boot:       s.boot,
	}, nil
}

func (s *service) MarkUpdating(_ context.Context, r api.MarkUpdatingRequest) (none api.Nothing, err error) {
	if r.Version != "" {
		return none, atomicfile.Write(updatingFile, []byte(r.Version), 0o600)
	}
	if err := os.Remove(updatingFile); !errors.Is(err, os.ErrNotExist) {
		return none, err
	}
	return none, nil
}

func (s *service) WriteBundle(_ context.Context, r api.BundlePart) (none api.Nothing, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.installing {
		return none, errors.New("a version is being installed")
	}
	flags := os.O_CREATE | os.O_WRONLY
	if r.Offset == 0 {
		flags |= os.O_TRUNC
	}
	f, err := os.OpenFile(bundleFile, flags, 0o600)
	if err != nil {
		return none, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return none, err
	}
	if r.Offset < 0 || r.Offset > size || r.Offset+int64(len(r.Data)) > maxBundle {
		return none, fmt.Errorf("the uploaded part of the update at offset %d does not fit the %d bytes received so far",
			r.Offset, size)
	}
	_, err = f.WriteAt(r.Data, r.Offset)
	return none, err
}

func (s *service) Install(_ context.Context, r api.InstallRequest) (none api.Nothing, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.installing {
		return none, nil
	}
	f, err := os.Open(bundleFile)
	if err != nil {
		return none, err
	}
	s.installing, s.problem = true, ""
	go func() {
		version, err := install(f, r)
		s.machine.log.Info("the installation of an update has ended", "version", version, "error", err)
		err = errors.Join(err, f.Close(), os.Remove(bundleFile))
		s.mu.Lock()
		defer s.mu.Unlock()
		s.installing = false
		if err != nil {
			s.problem = err.Error()
		}
	}()
	return none, nil
}

func (s *service) Restart(context.Context) (none api.Nothing, err error) {
	if err := checkIdle("/proc"); err != nil {
		return none, api.Refusef("busy", "%v", err)
	}
	time.AfterFunc(responseDelay, func() {
		if err := s.machine.restartIdle(); err != nil {
			s.machine.log.Error("cannot reboot", "error", err)
		}
	})
	return none, nil
}
