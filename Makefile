# `make` lists the targets. Everything is built from Go modules; nothing has to be installed by hand.

GO        ?= go
BIN       := bin
PEER      := $(BIN)/peer
TOOLS     := -modfile=proto/tools/go.mod
MEMBERS   ?= 3
SECONDS   ?= 600
ALL       ?=
RACE      ?=
TESTFLAGS ?=
BENCHARGS ?=
REV       ?= HEAD
# Random tests that run for as long as they may. tests/longrun divides SECONDS among them.
LONG_TESTS := TestProcesses|TestMixedProcesses|TestSimulation|TestSoak|TestKillNine|TestSameAnswersAsEtcd|TestSameUsersAsEtcd|TestLog|TestKilledMember|TestDay|TestYear|TestKillAtEveryStep|TestCheckPerf|TestMixedCluster|TestSearch|TestWritesThatFit|TestSweep
LONG_PACKAGES := $(addprefix ./tests/,linearizability simulation soak e2e e2e/interop/compat crash virtual/long/day virtual/long/year e2e/steps e2e/ctl e2e/interop/mixed e2e/interop/stories)
LONG_PACKAGES += ./tests/virtual/maintenance
# Packages that are tested only with ALL=1. They start hundreds of processes, simulate days, or need other programs, such as etcd, Spin and
# Prometheus' query engine. Together, they take longer than all others.
ONLY_WITH_ALL := /(learn|monitoring|exercises|replay|tests/(adoption|e2e.*|kubernetes|languages|models|overload|smoke|soak|virtual/long/.*))$$
# An exception, because it is fast: it compares the command lines with recordings of etcd.
EVEN_WITHOUT_ALL := ./tests/e2e/ctl
# Packages that are tested without the race detector, even with RACE=-race. In most of them, the servers run in other processes, where the
# race detector of the test cannot see them, or there is only one goroutine. TESTFLAGS=-race uses it everywhere.
WITHOUT_RACE := $(ONLY_WITH_ALL)|/(packaging/.*|commandline|scenes|founding|tests/(internal/.*|longrun|ports|proc|prove|virtual/maintenance))$$
# Some of these packages do run whole clusters in the process of the test. `make test` can omit the race detector there, because tests/cluster,
# tests/virtual/integrity and tests/simulation test nearly the same code with it. `make test-long` uses it for these packages, too.
LONG_RACE := $(addprefix ./tests/virtual/,maintenance long/returning)
# Packages whose random tests use less data with the race detector, which is several times slower. `make test-long` tests them without it, too.
LESS_WITH_RACE := ./backend ./backend/internal/boltfile ./mvcc/... ./raftnode ./server/gateway
# Packages outside tests/e2e whose tests mainly wait for processes, for a browser or for real connections.
REAL_TIME := /(cmd/upkeep|local|control|learn|engine|packaging/service|tests/(adoption|browser|crash|kubernetes))$$
REAL_TIME := $(REAL_TIME)|/tests/(languages.*|linearizability|overload|proc.*|smoke|soak)$$
# A module of its own, with the test suites of HTTP/2 and gRPC.
CONFORMANCE := server/internal/grpcserver/conformance
# Tests that run in `make lint` instead.
TESTED_BY_LINT := ./tests/internal/systems
LEFT_OUT = $(TESTED_BY_LINT:.%=%)$$$(if $(ALL),,|$(ONLY_WITH_ALL))
TEST_ARGS = -vet=off -timeout 40m $(if $(ALL),,-short) $(TESTFLAGS)
# Sets the shell variable race to RACE, if this machine can use the race detector.
CHOOSE_RACE = race="$(RACE)"; if [ "$$race" ] && ! command -v "$$($(GO) env CC)" >/dev/null; then \
	race=; echo "no C compiler: without the race detector" >&2; fi; [ -z "$$race" ] || export CGO_ENABLED=1

# CGO_ENABLED keeps Go's default, so that make and a plain `go test` share the compiled packages. Only the programs that are released or
# measured are built without cgo.
bench cross: export CGO_ENABLED = 0

# Go already runs one compiler or vet for each processor. With one thread and fewer garbage collections, each of them needs about a tenth less
# processor time. The results are the same, so the build cache stays shared. Unlike the environment, -toolexec does not affect the tests.
THRIFTY := $(shell $(GO) env GOFLAGS) '-toolexec=env GOMAXPROCS=1 GOGC=400'
test lint peer: export GOFLAGS := $(THRIFTY)
# staticcheck and tests/internal/systems keep large programs in memory, and would spend a quarter of their time on garbage collection.
lint: export GOGC := 400
lint: export GOMEMLIMIT := 3GiB

.DEFAULT_GOAL := help
.PHONY: help build cross scenes playground dist test-dist local exercise test test-with-race test-without-race
.PHONY: test-real-time test-e2e test-conformance test-long test-suites fuzz replay simulate prove bench proto lint record-api cover peer clean

help: ## list the targets
	@awk -F':.*## ' '/^[a-z-]+:.*## /{printf "  make %-10s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: ## build bin/upkeep and bin/upkeepctl
	@mkdir -p $(BIN)
	@[ -e $(BIN)/upkeep ] || [ "$$($(GO) list -f '{{.Stale}}' google.golang.org/grpc)" = false ] || \
		echo "The first build compiles all dependencies, which takes a minute or two."
	$(GO) build -o $(BIN)/ ./cmd/upkeep ./cmd/upkeepctl

scenes: ## record the scenes, and update their pages in docs/scenes
	CGO_ENABLED=0 $(GO) run -trimpath ./cmd/upkeep learn --scenes --save docs/scenes

playground: ## write the cluster that runs in a browser tab to bin/playground, for any web server
	rm -rf $(BIN)/playground
	$(GO) run ./cmd/upkeep learn --browser --save $(BIN)/playground

# Pairs of GOOS/GOARCH.
PLATFORMS ?= linux/amd64 linux/arm64 linux/arm linux/386 darwin/amd64 darwin/arm64 windows/amd64
# packaging/dist is compiled with the same settings as the programs that it builds, so that Go compiles common packages only once.
dist: scenes ## archives, packages and an image for PLATFORMS="linux/amd64 …", in bin/dist
	rm -rf $(BIN)/dist
	CGO_ENABLED=0 $(GO) run -trimpath ./packaging/dist -out $(BIN)/dist -platforms "$(PLATFORMS)"

test-dist: $(PEER)/etcd-3.5 ## make the packages for this machine, install them, and use them
	$(MAKE) dist PLATFORMS="$$($(GO) env GOOS)/$$($(GO) env GOARCH)"
	UPKEEP_DIST=$(CURDIR)/$(BIN)/dist $(GO) test -count=1 -v -timeout 60m ./tests/e2e/install

# go vet compiles everything except the tests. This takes a minute for each system the first time.
cross: ## build the programs for PLATFORMS="windows/amd64 …", and vet everything there
	@for system in $(PLATFORMS); do \
		echo "$$system"; \
		export GOOS=$${system%/*} GOARCH=$${system#*/}; \
		$(GO) vet ./... && $(GO) build -o $(BIN)/$$GOOS-$$GOARCH/ ./cmd/upkeep ./cmd/upkeepctl || exit 1; \
	done

local: build ## run a cluster of MEMBERS=3 on this machine, in the foreground
	$(BIN)/upkeep local --members $(MEMBERS)

exercise: ## write parts of Upkeep yourself: N=3 (HINT=1, BREAK=term); without N, list the exercises
	@$(GO) run ./tests/internal/exercises $(if $(HINT),-hint $(HINT)) $(if $(BREAK),-break $(BREAK)) $(N)
# `make exercise 3` is short for `make exercise N=3`.
ifeq ($(firstword $(MAKECMDGOALS)),exercise)
N ?= $(word 2,$(MAKECMDGOALS))
.PHONY: $(N)
$(if $(N),$(eval $(N): ; @:))
endif

# With the race detector, each test program waits at its end for late reports, by default for a second.
test: export GORACE := atexit_sleep_ms=50
# CI uses ALL=1 RACE=-race. Without ALL=1, the packages in ONLY_WITH_ALL and the tests that need etcd or check testing.Short are skipped.
# With RACE=-race, the tests take twice as long: everything is compiled a second time, and code in the process of the test needs three to six
# times as much processor time.
#
# UPKEEP_TEST_PROGRAMS tells tests/proc that the programs are already built, and identifies them. Tests in virtual time
# use all processors, and would starve processes and browsers. So the tests in real time run after them.
test: build $(if $(ALL),peer) ## run most tests (ALL=1 RACE=-race: all tests with the race detector, as in CI)
	@export UPKEEP_TEST_PROGRAMS="$$(cksum $(BIN)/upkeep $(BIN)/upkeepctl)"; \
	$(GO) run ./tests/internal/failures $(MAKE) --no-print-directory --keep-going --jobs=1 \
		test-with-race test-without-race test-real-time $(if $(ALL),test-e2e test-conformance)
PACKAGES = $(GO) list ./... | grep -vE '$(LEFT_OUT)|/tests/e2e'
test-with-race:
	@$(CHOOSE_RACE); $(GO) test $$race $(TEST_ARGS) $$($(PACKAGES) | grep -vE '$(WITHOUT_RACE)|$(REAL_TIME)')
test-without-race:
	@$(GO) test $(TEST_ARGS) $$($(PACKAGES) | grep -E '$(WITHOUT_RACE)' | grep -vE '$(REAL_TIME)')
test-real-time:
	@$(CHOOSE_RACE); status=0; packages=$$($(PACKAGES) | grep -E '$(REAL_TIME)'); \
	$(GO) test $$race $(TEST_ARGS) $$(echo "$$packages" | grep -vE '$(WITHOUT_RACE)') || status=1; \
	$(GO) test $(TEST_ARGS) $$(echo "$$packages" | grep -E '$(WITHOUT_RACE)') $(if $(ALL),,$(EVEN_WITHOUT_ALL)) && \
	exit $$status
test-e2e:
	@$(GO) test $(TEST_ARGS) ./tests/e2e/...
test-conformance:
	@cd $(CONFORMANCE) && $(GO) test $(TEST_ARGS) .

# The first command only compiles the tests, so that compiling does not count as a part of SECONDS. Then the random tests run one after the
# other. At the end, some tests run completely that `make test` runs only in part, which takes some minutes: the race detector in more clusters,
# all command lines with the real etcdctl, all labs on etcd, replacing each version of etcd, the larger configurations of the models, and the
# solutions and usual mistakes of the exercises. The suites of etcd and Kubernetes come last.
test-long: build peer ## run the random tests for SECONDS=600 in total
	$(GO) test -race -count=1 -run '^$$' $(LONG_PACKAGES)
	UPKEEP_TEST_SECONDS=$(SECONDS) $(GO) test -race -count=1 -p 1 -timeout $$(( $(SECONDS) + 600 ))s -v \
		-run '^($(LONG_TESTS))$$' $(TESTFLAGS) $(LONG_PACKAGES)
	$(GO) test -race -count=1 -timeout 30m $(TESTFLAGS) $(LONG_RACE)
	$(GO) test -count=1 $(TESTFLAGS) $(LESS_WITH_RACE)
	UPKEEP_TEST_SECONDS=0 $(GO) test -count=1 -run '^TestRecordings$$' $(TESTFLAGS) ./tests/simulation
	UPKEEP_TEST_SECONDS=0 $(GO) test -count=1 -timeout 30m -skip '^TestCheckPerf$$' $(TESTFLAGS) ./tests/e2e/interop/console ./tests/e2e/ctl ./cmd/upkeep/learn ./tests/internal/exercises ./tests/e2e/interop/mixed ./tests/models
	$(GO) test -count=1 -timeout 30m -run '^TestPlayground$$' $(TESTFLAGS) ./tests/e2e/interop/console -every-lesson
	$(MAKE) --no-print-directory test-suites

# The suites are compiled from their own modules, which no other target needs. Their tests mostly wait for servers, so several run at a time.
SUITES := $(BIN)/suites
COMPILE_SUITES = $(GO) test -c -vet=off -ldflags='-s -w' -o $(CURDIR)/$(SUITES)/
test-suites: build $(addprefix $(PEER)/,etcdctl etcdutl) ## run the tests of etcd and Kubernetes against Upkeep
	cd tests/e2e/interop/suites/etcd && $(COMPILE_SUITES) -tags e2e $(addprefix go.etcd.io/etcd/tests/v3/,common e2e)
	cd tests/e2e/interop/suites/kubernetes && $(COMPILE_SUITES) -gcflags='k8s.io/api/...=$(PLAIN)' -gcflags='k8s.io/client-go/...=$(PLAIN)' \
		$(addprefix k8s.io/apiserver/pkg/storage/,cacher etcd3 storagebackend/factory)
	$(GO) test -tags suites -count=1 -parallel 4 -timeout 2h ./tests/e2e/interop/suites $(TESTFLAGS)

# SECONDS is divided among the fuzz targets. Inputs that fail are stored in testdata/fuzz, and `make test` tests them from then on.
fuzz: ## feed random input to every decoder for SECONDS=600 in total
	@targets=$$(grep -rHo --include='*_test.go' '^func Fuzz[A-Za-z]*' . | sed 's/func //'); \
	each=$$(( $(SECONDS) / $$(echo "$$targets" | wc -l) )); [ $$each -gt 0 ] || each=1; \
	for target in $$targets; do \
		echo "$$target, $$each s"; \
		$(GO) test -run '^$$' -fuzz "^$${target##*:}\$$" -fuzztime $${each}s $$(dirname $${target%%:*}) || exit 1; \
	done

replay: ## repeat the simulation of SEED=7 exactly, and print the hash of its events
	@$(GO) run ./tests/internal/replay/simulate -seed "$(SEED)" -only "$(ONLY)"

simulate: ## search for a simulation that fails, on all processors, for SECONDS=600
	@$(GO) run ./tests/internal/replay/simulate -seconds $(SECONDS) -seed "$(SEED)"

prove: build peer ## break the code on purpose, and show which tests notice
	$(GO) run ./tests/prove

bench: build peer ## compare with etcd, side by side on this machine (BENCHARGS="--help" lists the rows)
	$(GO) build -o $(BIN)/upkeep-bench ./tests/e2e/bench
	nice -n -10 $(BIN)/upkeep-bench --upkeep $(BIN)/upkeep --etcd $(PEER)/etcd $(BENCHARGS)

proto: ## generate the code in proto/ again
	rm -f proto/*/*_vtproto.pb.go
	$(GO) tool $(TOOLS) buf generate . --config proto/buf.yaml --template proto/buf.gen.yaml
	$(GO) tool $(TOOLS) buf generate --config proto/buf.yaml --template proto/buf.gen.fast.yaml
	$(GO) tool $(TOOLS) buf generate --config proto/buf.yaml --template proto/buf.gen.fastest.yaml

# staticcheck needs all tests compiled. With RACE=-race, `make test RACE=-race` can reuse most of this work.
lint: ## the linters of all languages, the types of all code on every system, and the exported names of releases
	@test -z "$$(gofmt -l . | tee /dev/stderr)"
	$(GO) build $(TOOLS) -ldflags='-s -w' -o $(BIN)/ honnef.co/go/tools/cmd/staticcheck
	$(CHOOSE_RACE); export GOFLAGS="$$GOFLAGS $$race"; \
		$(GO) vet ./... && $(GO) -C $(CONFORMANCE) vet . && $(GO) -C tests/libraries vet ./... && $(BIN)/staticcheck ./...
	$(GO) test $(TESTED_BY_LINT)

.PHONY: test-libraries
test-libraries: build $(PEER)/etcd ## compare --explore and lock tests with etcd, on published libraries
	PATH="$(abspath $(BIN)):$(abspath $(PEER)):$$PATH" $(GO) -C tests/libraries test -count=1 -timeout 1h -v $(TESTFLAGS) .

record-api: ## after a release: let `make lint` keep the exported names of REV=HEAD
	dir=$$(mktemp -d) && git archive $(REV) | tar -x -C $$dir && \
		$(GO) test -count=1 -v -run '^TestCallersOfReleases$$' $(TESTED_BY_LINT) -release $$dir; status=$$?; rm -rf $$dir; exit $$status

cover: build peer ## test coverage of our own packages, as bin/cover.html
	$(GO) test -timeout 15m -coverpkg=./... -coverprofile=$(BIN)/cover.out ./...
	$(GO) tool cover -html=$(BIN)/cover.out -o $(BIN)/cover.html

# etcd is the program that tests and benchmarks compare with. Its modules use the same versions of basic dependencies as Upkeep, so that Go
# compiles these only once; tests/internal/tidy checks this. Without symbols (-s -w), linking takes a third less time. Programs whose speed does
# not matter are compiled without optimization, which takes a third less time.
PEERS := $(addprefix $(PEER)/,etcd etcdctl etcdutl etcd-3.5 etcd-3.6 s3)
PLAIN := -N -l -dwarf=false
peer: $(PEERS) ## build etcd's programs and an S3 server into bin/peer

$(PEER)/etcd: tests/e2e/interop/peer/v37/go.mod
	cd tests/e2e/interop/peer/v37 && $(GO) build -ldflags='-s -w' -o $(CURDIR)/$@ go.etcd.io/etcd/server/v3
$(PEER)/etcdctl: tests/e2e/interop/peer/v37/go.mod
	cd tests/e2e/interop/peer/v37 && $(GO) build -ldflags='-s -w' -o $(CURDIR)/$@ go.etcd.io/etcd/etcdctl/v3
$(PEER)/etcdutl: tests/e2e/interop/peer/v37/go.mod
	cd tests/e2e/interop/peer/v37 && $(GO) build -ldflags='-s -w' -o $(CURDIR)/$@ go.etcd.io/etcd/etcdutl/v3
# Older servers, for tests that start Upkeep on their data directories.
$(PEER)/etcd-3.5: tests/e2e/interop/peer/v35/go.mod
	cd tests/e2e/interop/peer/v35 && $(GO) build -ldflags='-s -w' -gcflags='go.etcd.io/...=$(PLAIN)' -o $(CURDIR)/$@ go.etcd.io/etcd/server/v3
$(PEER)/etcd-3.6: tests/e2e/interop/peer/v36/go.mod
	cd tests/e2e/interop/peer/v36 && $(GO) build -ldflags='-s -w' -gcflags='go.etcd.io/...=$(PLAIN)' -o $(CURDIR)/$@ go.etcd.io/etcd/server/v3
# etcd 3.4 and its etcdctl come from the packages of Debian 12 or Ubuntu 24.04, because go.mod cannot require a release of etcd 3.4 by its
# version. Most tests use recorded data directories of etcd 3.4 (server/boot/testdata), and do not need these programs.
$(PEER)/etcd-3.4:
	@mkdir -p $(PEER)
	dir=$$(mktemp -d) && (cd $$dir && apt-get download etcd-server etcd-client && for package in *.deb; do dpkg-deb -x $$package . || exit 1; done && \
		usr/bin/etcd --version | grep 'Version: 3\.4\.') && cp $$dir/usr/bin/etcdctl $(PEER)/etcdctl-3.4 && cp $$dir/usr/bin/etcd $@; \
		status=$$?; rm -rf $$dir; exit $$status
# An S3 server for testing backups in buckets.
$(PEER)/s3: tests/e2e/interop/s3/go.mod tests/e2e/interop/s3/main.go
	cd tests/e2e/interop/s3 && $(GO) build -ldflags='-s -w' -gcflags='github.com/...=$(PLAIN)' -o $(CURDIR)/$@ .

clean: ## remove everything that was built
	rm -rf $(BIN)
