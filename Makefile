# Two commands for a user: `make demo` and `make test`. `make check` is the
# quick part, for every commit.
GO ?= go
OUT := out
CACHE := $(OUT)/cache
STATICCHECK := $(GO) tool -modfile=tools.mod staticcheck
E2E := ./appliance/system/systemd ./appliance/testbed/e2e/qemu ./appliance/testbed/cmd/move-faults ./appliance/testbed/cmd/bench-migrate ./appliance/testbed/cmd/bench-relay
# -trimpath lets all checkouts on a machine share one build cache.
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath
PREFIX ?= /usr/local
VERSION ?= 0.1.0-dev

.PHONY: build image boot-demo boot-test test-ceph test-xen bench-xen install check test e2e-guests e2e-standins demo demo-debian bench bench-quick bench-devices bench-relay faults drills starved sim sim-mutants deps guest other-qemu guest-userland update-faults unattended disk-faults point-releases clean

build: ; @mkdir -p $(OUT) && $(GO) build -o $(OUT)/bumpless ./appliance

# the program, its systemd unit, completion for three shells, and the example site
# file where there is none. DESTDIR=FOLDER puts all of it below a folder, for a
# package or another machine
install: build
	install -D -m 755 $(OUT)/bumpless $(DESTDIR)$(PREFIX)/bin/bumpless
	sed 's|/usr/local/bin/|$(PREFIX)/bin/|' appliance/system/systemd/bumpless.service | install -D -m 644 /dev/stdin $(DESTDIR)$(PREFIX)/lib/systemd/system/bumpless.service
	install -D -m 644 appliance/system/systemd/bumpless.slice $(DESTDIR)$(PREFIX)/lib/systemd/system/bumpless.slice
	sed 's|/usr/local/bin/|$(PREFIX)/bin/|' appliance/system/systemd/bumpless-relay.service | install -D -m 644 /dev/stdin $(DESTDIR)$(PREFIX)/lib/systemd/system/bumpless-relay.service
	@$(call completion,bash,bash-completion/completions/bumpless)
	@$(call completion,zsh,zsh/site-functions/_bumpless)
	@$(call completion,fish,fish/vendor_completions.d/bumpless.fish)
	install -d -m 700 $(DESTDIR)/etc/bumpless/pki
	install -D -m 644 appliance/config/example.yaml $(DESTDIR)$(PREFIX)/share/doc/bumpless/site.example.yaml

completion = $(OUT)/bumpless completion $(1) | install -D -m 644 /dev/stdin $(DESTDIR)$(PREFIX)/share/$(2)

# what Debian's packages bring: QEMU 10, tshark, iproute2
deps: ; @./appliance/testbed/install.sh

# the protection guest's kernel and initramfs, in out/cache
guest: deps ; @$(GO) run ./appliance/testbed/cmd/guest -cache $(CACHE)

# the same, and another point release of QEMU, unpacked beside the installed one, for tests: 60 MB
# to fetch, once
other-qemu: deps ; @$(GO) run ./appliance/testbed/cmd/guest -cache $(CACHE) -qemu

# beside them a read-only image with Redis, PostgreSQL and a compiler out of
# Debian's packages, for the bench's loads: 100 MB to fetch, once
guest-userland: deps ; @$(GO) run ./appliance/testbed/cmd/guest -cache $(CACHE) -userland

# one disk image for both servers and the witness, out/image/bumpless.img, for
# VERSION. Its parts are Debian's packages; KEYS has the keys; SECURITY is the security level
image: deps
	@mkdir -p $(OUT)/image
	@CGO_ENABLED=0 $(GO) build -trimpath -ldflags '-s -w -buildid=' -o $(OUT)/image/init ./image/initrd
	@$(call release,bumpless)
	@$(MKIMAGE) -out $(OUT)/image -version $(VERSION)

release = $(GO) build -trimpath $(2) -ldflags '-s -w -buildid= -X main.release=$(VERSION)' -o $(OUT)/image/$(1) ./appliance
MKIMAGE = $(GO) run ./image/mkimage -cache $(CACHE) -keys $(or $(KEYS),$(OUT)/keys) $(if $(SECURITY),-security $(SECURITY))

# two servers and a witness from that one file, under emulation: they are set up at
# their serial ports, a guest runs and moves: 2 to 4 minutes. out/boot-demo has the logs.
# UPDATE=BUNDLE also updates the site while the guest runs: 10 minutes more. VHOST=1 gives its port vhost-net
boot-demo: image guest build
	@$(GO) build -o $(OUT)/bootdemo ./appliance/testbed/cmd/demo-image
	@$(OUT)/bootdemo -image $(OUT)/image/bumpless.img -binary $(OUT)/bumpless -cache $(CACHE) -out $(OUT)/boot-demo $(if $(UPDATE),-update $(UPDATE)) $(if $(VHOST),-vhost)

# emulated Xen hosts out of Debian 12's packages (150 MB, fetched once): a guest moves, a move is rolled
# back, and the guest is started on the other host when its own loses power. 10 to 15 minutes on two idle cores
test-xen: deps
	$(GO) test -count 1 -p 1 -timeout 40m -v -run '^TestE2EXen' ./appliance/testbed/e2e/xen

# a guest whose disk lies in a Ceph cluster is moved, and taken over when its host loses power: 1 minute.
# The first time it installs Ceph, 70 MB out of Debian's packages
test-ceph: guest
	@./appliance/testbed/ceph/install.sh
	$(GO) test -count 1 -v -timeout 5m -run '^TestE2E' ./appliance/testbed/ceph

# each published policy beside `xl migrate` as it is, on the same two hosts: 15 minutes. ONLY=xl,bumpless
# for some of them
bench-xen: deps
	BUMPLESS_XEN_ONLY='$(ONLY)' $(GO) test -count 1 -timeout 60m -v -run '^TestE2ELongXen' ./appliance/testbed/e2e/xen

# the image under emulation: set up, updated, broken in several ways. The next release,
# whose daemon can be broken, and one that is not healthy are built for it
boot-test: image
	@$(call release,bumpless-faults,-tags faults)
	@for v in next unwell; do $(MKIMAGE) -out $(OUT)/image/$$v -version $(VERSION).$$v -program $(OUT)/image/bumpless-faults || exit 1; done
	$(GO) test -count 1 -timeout 60m -parallel 2 -v -run '^TestE2E' ./appliance/testbed/e2e/image

# the power is cut at COUNT random points of an update that was recorded once, and each
# time the version that starts has to be whole; BOOTS of them are also booted. SEED draws
# the points. out/update-faults/result.json
update-faults:
	@[ -e $(OUT)/image/next/bumpless.img ] || { $(MAKE) --no-print-directory image && $(call release,bumpless-faults,-tags faults) && \
		$(MKIMAGE) -out $(OUT)/image/next -version $(VERSION).next -program $(OUT)/image/bumpless-faults; }
	@$(GO) build -o $(OUT)/powercut ./appliance/testbed/cmd/update-faults
	@$(OUT)/powercut -bundle $(OUT)/image/next/bumpless-$(VERSION).next.bundle -count $(or $(COUNT),100) -boots $(or $(BOOTS),3) -seed $(or $(SEED),1)

# the main job on real guests: out/demo.json, out/demo.html
demo: guest build
	@$(GO) build -o $(OUT)/demo ./appliance/testbed/cmd/demo
	@$(OUT)/demo -out $(OUT) -binary $(OUT)/bumpless -cache $(CACHE)

# a stock Debian on a disk image of its own joins a site, boots by UEFI beside the protection
# guest, and is moved. The image is built once, from Debian's packages, in out/cache
demo-debian: guest build
	@./appliance/testbed/debian.sh $(CACHE)
	@$(GO) build -o $(OUT)/demo-debian ./appliance/testbed/cmd/demo-debian
	@mkdir -p $(OUT)/debian && $(OUT)/demo-debian -out $(OUT)/debian -binary $(OUT)/bumpless -cache $(CACHE)

# every load x link x method on real guests, ours against QEMU's own: hours.
# out/bench/migrate.json, out/bench/migrate.html; ONLY=LOADS/LINKS/METHODS for a
# part of it, RESUME=1 to go on with what is missing
bench: $(if $(filter -quick,$(BENCH)),guest,guest-userland) build
	@$(GO) build -o $(OUT)/migrate-bench ./appliance/testbed/cmd/bench-migrate
	@$(OUT)/migrate-bench -out $(OUT)/bench -binary $(OUT)/bumpless -cache $(CACHE) -only '$(ONLY)' -resume=$(or $(RESUME),0) $(BENCH)

# the part of it that takes about 5 minutes
bench-quick: ; @$(MAKE) --no-print-directory bench BENCH=-quick

# stop, blackout and memory of a guest with all common devices beside a small one: 3 minutes
bench-devices: guest
	$(GO) test -count 1 -v -run '^TestE2ELongWhatDevicesCost' ./appliance/testbed/e2e/qemu

# live migrations of QEMU's own over long lines, without and with a pair of relays: out/relay.
# Hours in all, the most telling first: MINUTES=20 ends it then, with a table of what there is, and
# RESUME=1 goes on with what is missing. ONLY=LOADS/LINES/METHODS for a part of it, as
# ONLY=mix/50ms/precopy,pair-precopy; COUNT=3 of each, whose median counts
bench-relay: guest build
	@$(GO) build -o $(OUT)/relay-bench ./appliance/testbed/cmd/bench-relay
	@$(OUT)/relay-bench -out $(OUT)/relay -binary $(OUT)/bumpless -cache $(CACHE) -only '$(ONLY)' -count $(or $(COUNT),3) -limit $(or $(MINUTES),0)m -resume=$(or $(RESUME),0)

# COUNT consecutive switchovers of a real guest, half of them with a fault in one
# of a move's phases: out/faults/faults.json. SEED orders the faults, RESUME=1 goes
# on where an earlier run ended, FAULTS=-quick takes each fault once
faults: guest build
	@$(GO) build -o $(OUT)/faults-harness ./appliance/testbed/cmd/move-faults
	@$(OUT)/faults-harness -out $(OUT)/faults -binary $(OUT)/bumpless -cache $(CACHE) -count $(or $(COUNT),200) -seed $(or $(SEED),1) -resume=$(or $(RESUME),0) $(FAULTS)

# moves between the installed QEMU and Debian's other point release, with MACHINES: what goes well
# is written down for the release. It wants KVM: ACCEL=tcg counts for emulated guests only
point-releases: guest
	@$(GO) build -o $(OUT)/pointreleases ./appliance/testbed/cmd/point-releases
	@$(OUT)/pointreleases -cache $(CACHE) -release $(VERSION) -accel $(or $(ACCEL),kvm) -machines $(or $(MACHINES),pc-q35-10.0)

# the simulator of ha/: SEEDS clusters under faults, from SEED on, on all CPUs.
# TRANSCRIPT=1 plays SEED alone and prints what happens
sim:
	@$(GO) build -o $(OUT)/sim ./ha/sim/play
	@$(OUT)/sim -first $(or $(SEED),1) -seeds $(or $(SEEDS),2000) -transcript $(if $(TRANSCRIPT),$(SEED),0)

# rules of ha/ broken on purpose, one at a time: how many seeds find each. ONLY=REGEXP
# for some of them, SEEDS for each, MUTANTS=-json
sim-mutants: ; @$(GO) run ./ha/sim/mutants -only '$(ONLY)' -seeds $(or $(SEEDS),20000) $(MUTANTS)

# COUNT ordinary faults in a row on one site: hosts, daemons, LANs, logs, disks, the
# station bus. out/drills/drills.json; SEED orders them, DRILLS=-real takes real guests
drills: deps build $(if $(findstring -real,$(DRILLS)),guest)
	@$(GO) build -o $(OUT)/qemu-standin ./appliance/testbed/fake/qemu
	@$(GO) build -o $(OUT)/drills-harness ./appliance/testbed/cmd/site-faults
	@$(OUT)/drills-harness -out $(OUT)/drills -binary $(OUT)/bumpless -cache $(CACHE) -standin $(OUT)/qemu-standin -count $(or $(COUNT),100) -seed $(or $(SEED),1) $(DRILLS)

# the host of a guest whose disk is replicated loses its power COUNT times, in the middle of
# writes: after each takeover all that was acknowledged is there. out/disk-faults/disks.json
disk-faults: guest build
	@$(GO) build -o $(OUT)/disk-faults-harness ./appliance/testbed/cmd/disk-faults
	@$(OUT)/disk-faults-harness -out $(OUT)/disk-faults -binary $(OUT)/bumpless -cache $(CACHE) -count $(or $(COUNT),20)

# all CPUs busy and memory tight for STARVED_S seconds: no partner is called late that is not, and no
# healthy guest is restarted or moved
starved: deps
	STARVED_S=$(or $(STARVED_S),60) $(GO) test -count 1 -v -p 1 -run 'Starved|AllCPUsAreBusy' ./appliance/stationbus ./appliance/testbed

# the leader divides guests by their load on real guests, a drill outlives the host that conducts
# it, and guests come before other programs on an emulated Debian: some 11 minutes
unattended: guest
	@./appliance/testbed/debian.sh $(CACHE)
	$(GO) test -count 1 -v -p 1 -timeout 30m -run '^TestE2ELong' -skip WhatDevicesCost ./appliance/host/cgroup ./appliance/testbed/e2e/qemu

# format, vet, staticcheck, architecture, unit tests
check: deps
	@test -z "$$(gofmt -l .)" || { echo 'not formatted (run gofmt -w):'; gofmt -l .; exit 1; }
	$(GO) vet ./...
	$(STATICCHECK) ./...
	$(GO) test -skip '^TestE2E' ./...

# all of that, and whole appliances: on real guests, and beside them, in a test bed of its own,
# those whose guests are stand-ins, which mostly wait for leases to run out; at last with a stand-in for
# Xen's xl. With `make test-xen` it would take more than 45 minutes
test: check other-qemu
	@$(MAKE) --no-print-directory -j 2 e2e-guests e2e-standins
	$(GO) test -run '^TestE2E' ./appliance/testbed/fake/xl

e2e-guests: ; $(GO) test -p 1 -timeout 60m -run '^TestE2E' -skip '^TestE2ELong' $(E2E)
e2e-standins: ; $(GO) test -timeout 60m -run '^TestE2E' -skip '^TestE2ELong' ./appliance/testbed/e2e/fake

clean: ; rm -rf $(OUT)
