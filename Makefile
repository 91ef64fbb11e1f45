# `make help` lists the targets. Each one installs what it needs.
GO ?= go
OUT := out
CACHE := $(OUT)/cache
PREFIX ?= /usr/local
RELEASE := 0.1.0
export VERSION ?= $(RELEASE)-dev
ifeq ($(shell command -v $(GO)),)
$(error Go is not installed: get Go 1.26 or later from https://go.dev/dl)
endif
# -trimpath lets all checkouts on a machine share one build cache.
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath

TESTBED := ./appliance/testbed
PARTS = @$(GO) build -o $(OUT)/test/parts $(TESTBED)/cmd/test && $(OUT)/test/parts

.PHONY: build help install image release fixtures try demo acceptance check test test-long bench sim docs vulncheck deps guest protections clean

build: ## compile out/bumpless
	@$(GO) build -o $(OUT)/bumpless ./appliance

help: ## list the targets, and the parts that ONLY selects
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "make %-10s %s\n", $$1, $$2}' Makefile
	$(PARTS) -list
	@$(GO) run $(TESTBED)/cmd/acceptance -list

install: build ## install the program, its systemd units, shell completion, man pages and documentation; DESTDIR, PREFIX
	install -D -m 755 $(OUT)/bumpless $(DESTDIR)$(PREFIX)/bin/bumpless
	sed 's|/usr/local/bin/|$(PREFIX)/bin/|' appliance/system/systemd/bumpless.service | install -D -m 644 /dev/stdin $(DESTDIR)$(PREFIX)/lib/systemd/system/bumpless.service
	install -D -m 644 appliance/system/systemd/bumpless.slice $(DESTDIR)$(PREFIX)/lib/systemd/system/bumpless.slice
	sed 's|/usr/local/bin/|$(PREFIX)/bin/|' appliance/system/systemd/bumpless-relay.service | install -D -m 644 /dev/stdin $(DESTDIR)$(PREFIX)/lib/systemd/system/bumpless-relay.service
	@$(call completion,bash,bash-completion/completions/bumpless)
	@$(call completion,zsh,zsh/site-functions/_bumpless)
	@$(call completion,fish,fish/vendor_completions.d/bumpless.fish)
	$(OUT)/bumpless man $(DESTDIR)$(PREFIX)/share/man/man1
	install -d -m 700 $(DESTDIR)/etc/bumpless/pki
	install -D -m 644 appliance/config/example.yaml $(DESTDIR)$(PREFIX)/share/doc/bumpless/site.example.yaml
	cp -r appliance/docs $(DESTDIR)$(PREFIX)/share/doc/bumpless/
	rm -f $(DESTDIR)$(PREFIX)/share/doc/bumpless/docs/*.go

completion = $(OUT)/bumpless completion $(1) | install -D -m 644 /dev/stdin $(DESTDIR)$(PREFIX)/share/$(2)

image: deps ## build the appliance image out/image/bumpless.img; VERSION, KEYS=FOLDER, NEW_KEYS=1, SECURITY=LEVEL
	@mkdir -p $(OUT)/image
	@CGO_ENABLED=0 $(GO) build -trimpath -ldflags '-s -w -buildid=' -o $(OUT)/image/init ./image/initrd
	@$(call release,bumpless)
	@$(MKIMAGE) -out $(OUT)/image -version $(VERSION)

release = $(GO) build -trimpath $(2) -ldflags "-s -w -buildid= -X main.release=$(VERSION)$(3)" -o $(OUT)/image/$(1) ./appliance
MKIMAGE = $(GO) run ./image/mkimage -cache $(CACHE) -keys $(or $(KEYS),$(OUT)/keys) \
	-embedded appliance/frontend/web/static/vendor/PACKAGES \
	$(if $(KEYS),$(if $(NEW_KEYS),-generate-keys),-development) $(if $(SECURITY),-security $(SECURITY))

# The version of a release has no suffix -dev, unless the user sets VERSION.
RELEASED = $(if $(filter file,$(origin VERSION)),$(RELEASE),$(VERSION))

release: $(if $(ONLY),$(if $(findstring image,$(ONLY)),deps),deps) ## build a signed release in out/release; KEYS=FOLDER, VERSION, ONLY=package,interfaces,witness,windows,macos,image
	@$(GO) run ./appliance/release -version '$(RELEASED)' -only '$(ONLY)' -out $(OUT)/release -cache $(CACHE) \
		-keys '$(KEYS)' -development-keys $(OUT)/keys $(if $(NEW_KEYS),-generate-keys) $(if $(SECURITY),-security $(SECURITY)) \
		$(if $(ALLOW_DEV_KEYS),-allow-development-keys) $(if $(ALLOW_DIRTY),-allow-dirty)

fixtures: ## write this release's formats as test fixtures, against which later releases are tested; VERSION
	WRITE_FIXTURES='$(RELEASED)' $(GO) test -vet=off -count=1 -run '^TestReleasedFormat' \
		$(sort $(dir $(shell grep -rl --include='*_test.go' --exclude-dir=$(OUT) '^func TestReleasedFormat' .)))

# setpriv ends the site if make is killed.
try: try-programs ## run the reference site until Ctrl-C, with its web page, the command line and a menu of failures
	@exec setpriv --pdeathsig TERM $(OUT)/try/site -binary $(OUT)/bumpless -cache $(CACHE)

demo: demo-$(or $(ONLY),site) ## run the reference site with real guests (3 min): out/demo.html; ONLY=debian imports a Debian guest

acceptance: acceptance-$(or $(ON),package) ## run the demo's steps and more faults: out/acceptance.html; ONLY=STEPS, ON=image boots the appliance

# The packages with a file that the tags knownbugs and faults exclude.
WITHOUT_TAGS = $(sort $(dir $(shell grep -rlE --include='*.go' --exclude-dir=$(OUT) '^//go:build !(knownbugs|faults)' .)))

# Many unit tests wait for timers, so two packages run on each CPU.
check: deps ## run gofmt, vet, staticcheck and the unit tests
	@test -z "$$(gofmt -l .)" || { echo 'not formatted (run gofmt -w):'; gofmt -l .; exit 1; }
	$(GO) vet -tags knownbugs,faults ./...
	$(GO) vet $(WITHOUT_TAGS)
	$(GO) tool -modfile=tools.mod staticcheck ./...
	$(GO) test -vet=off -p $$((2 * $$(nproc))) -skip '^Test(E2E|Speed)' ./...

test: $(if $(ONLY),,check) ## run check, the end-to-end tests with the fake QEMU, and the main paths on real QEMU; V=1 prints their logs
	$(PARTS) -tier test -only '$(ONLY)'

test-long: ## run all other tests, Xen and the image included, on an idle machine (hours): out/test-long.md; RESUME=1
	$(PARTS) -tier test-long -only '$(ONLY)' -resume=$(or $(RESUME),0)

bench: ## measure live migration
	$(PARTS) -tier bench -only '$(ONLY)'

sim: ## simulate SEEDS=2000 clusters under faults, from SEED=1 on; TRANSCRIPT=1 prints the events of SEED
	@$(GO) build -o $(OUT)/sim ./ha/sim/play
	@$(OUT)/sim -first $(or $(SEED),1) -seeds $(or $(SEEDS),2000) -transcript $(if $(TRANSCRIPT),$(SEED),0)

docs: ## regenerate the reference pages in appliance/docs from the code
	UPDATE=1 $(GO) test -count=1 -run TestReferencesAreUpToDate .

vulncheck: ## check the code and its dependencies against the Go vulnerability database
	$(GO) tool -modfile=tools.mod govulncheck ./...

deps: ## install the Debian packages that the tests need (QEMU 10, tshark and others); needs root the first time
	@$(TESTBED)/install.sh

guest: deps ## build the test guest in out/cache, for running single tests with `go test`
	@$(GO) run $(TESTBED)/cmd/guest -cache $(CACHE)

protections: guest ## write two test protections and their SCD file to out/protections, for the tutorial
	@$(GO) run $(TESTBED)/cmd/protections -cache $(CACHE) -out $(OUT)/protections

clean: ## remove out/
	rm -rf $(OUT)

# The targets below are steps of those above.
.PHONY: try-programs demo-site demo-debian acceptance-package acceptance-image story other-qemu guest-userland debian-disk ceph-deps test-images

# story builds what the demo and the acceptance test need. It prints the compiler's output only if that fails.
story: deps
	@mkdir -p $(OUT)
	@echo 'Compiling. The first run takes some minutes; $(OUT)/prepare.log has the details.'
	@{ $(MAKE) guest build && $(GO) build -o $(OUT)/story $(TESTBED)/cmd/acceptance; } >$(OUT)/prepare.log 2>&1 || { cat $(OUT)/prepare.log; exit 1; }

STORY = @$(OUT)/story -out $(OUT) -binary $(OUT)/bumpless -cache $(CACHE) $(FLAGS)

try-programs: story
	@$(GO) build -o $(OUT)/try/site $(TESTBED)/cmd/try && ln -sf site $(OUT)/try/bumpless

demo-site: story
	$(STORY) -demo

acceptance-package: story
	@$(GO) build -ldflags '-X main.release=$(VERSION).next' -o $(OUT)/bumpless-next ./appliance
	$(STORY) -only '$(ONLY)' -next $(OUT)/bumpless-next

acceptance-image: story
	@echo 'Building the appliance image and its next release; $(OUT)/prepare.log has the details.'
	@$(MAKE) test-images >>$(OUT)/prepare.log 2>&1 || { cat $(OUT)/prepare.log; exit 1; }
	$(STORY) -only '$(ONLY)' -image $(OUT)/image/bumpless.img -next $(OUT)/image/next/bumpless-$(VERSION).next.bundle

demo-debian: debian-disk build
	@$(GO) build -o $(OUT)/demo-debian $(TESTBED)/cmd/demo-debian
	@mkdir -p $(OUT)/debian && $(OUT)/demo-debian -out $(OUT)/debian -binary $(OUT)/bumpless -cache $(CACHE)

# The test guest and a second point release of QEMU (60 MB).
other-qemu: deps
	@$(GO) run $(TESTBED)/cmd/guest -cache $(CACHE) -qemu

# The test guest and a read-only disk with Redis, PostgreSQL and a compiler (100 MB).
guest-userland: deps
	@$(GO) run $(TESTBED)/cmd/guest -cache $(CACHE) -userland

debian-disk: guest
	@$(TESTBED)/debian.sh $(CACHE)

ceph-deps:
	@$(TESTBED)/ceph/install.sh

# The image, a later release whose daemon accepts injected faults, and a release that is never healthy.
test-images: image
	@for v in next unwell; do $(call release,bumpless-faults,-tags faults,.$$v) && \
		$(MKIMAGE) -out $(OUT)/image/$$v -version $(VERSION).$$v -program $(OUT)/image/bumpless-faults || exit 1; done
