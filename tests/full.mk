# The parts of the full run, for the Makefile. Each is a target full-NAME, which `make test-full PART=NAME` starts.
# Split a part if it takes more than half an hour on two processors.

# Each package of tests/e2e/interop is a part, such as interop-mixed, because a race with a live etcd can fail it.
# PART=interop runs all of them, except those that have the parts kubernetes, browser and suite-*.
INTEROP_DIRS  := $(sort $(patsubst tests/e2e/interop/%/,%,$(dir $(wildcard tests/e2e/interop/*/*_test.go))))
INTEROP_PARTS := $(addprefix interop-,$(filter-out kubernetes console suites,$(INTEROP_DIRS)))
$(foreach part,$(INTEROP_PARTS),$(eval $(part).packages = ./tests/e2e/$(subst interop-,interop/,$(part))))
.PHONY: full-interop
full-interop: $(addprefix full-,$(INTEROP_PARTS))

# These parts run packages of tests in their long form. tests/support/longrun divides SECONDS among the random tests.
RACE_PARTS  := race-maintenance race-stuck race-other
LONG_PARTS  := code commands virtual $(RACE_PARTS) processes steps overload $(INTEROP_PARTS) kubernetes browser \
	firefox course
SUITE_PARTS := suite-common suite-e2e suite-kubernetes
LIBRARY_PARTS := libraries-suites libraries-holders libraries-other
FULL_PARTS  := $(LONG_PARTS) $(SUITE_PARTS) $(LIBRARY_PARTS) dist laptop cross vet simulate fuzz prove-1 prove-2
.PHONY: $(addprefix full-,$(FULL_PARTS))

code.packages       = $(call without,$(CODE),$(commands.packages))
commands.packages   = ./cmd/upkeepctl/command
virtual.packages    = $(VIRTUAL)
steps.packages      = ./tests/e2e/steps
overload.packages   = ./tests/e2e/overload
kubernetes.packages = ./tests/e2e/interop/kubernetes
browser.packages    = ./tests/e2e/interop/console
firefox.packages    = $(browser.packages)
course.packages     = ./cmd/upkeep/learn/... ./tests/e2e/manual
# This part takes all other packages, so a new one needs no entry. The part dist runs tests/e2e/install.
processes.packages  = $(call without,$(E2E),./tests/e2e/interop/... ./tests/e2e/install \
	$(steps.packages) $(overload.packages) $(course.packages))

# PART=race runs the packages in virtual time with the race detector. The stories of stuck members and their return
# take almost half of the time of their package, so they are a part of their own.
.PHONY: full-race
full-race: $(addprefix full-,$(RACE_PARTS))
race-maintenance.packages = ./tests/virtual/maintenance
race-stuck.packages       = $(race-maintenance.packages)
race-other.packages       = $(call without,$(VIRTUAL),$(race-maintenance.packages))

STUCK_TESTS := '^Test(Stuck|Return)'
full-race-maintenance: FLAGS := -race -skip $(STUCK_TESTS)
full-race-stuck: FLAGS := -race -run $(STUCK_TESTS)
full-race-other: FLAGS := -race
full-firefox: FLAGS := -run '^TestPlayground$$'
full-firefox: export UPKEEP_TEST_BROWSER = $(or $(FIREFOX),firefox-esr)
$(addprefix full-,$(LONG_PARTS)): full-%: build peer
	@$(BUILT); UPKEEP_TEST_SECONDS=$(SECONDS) $(REPORT) -times $(BIN)/times-$*.txt \
		-packages $(words $(shell $(GO) list $($*.packages))) \
		$(GO) test -json -vet=off -count=1 -timeout $$(( $(SECONDS) + 1800 ))s $(FLAGS) $(TESTFLAGS) $($*.packages)

# The other parts are targets of the Makefile.
REPORTED = $(REPORT) $(MAKE) --no-print-directory JSON=-json

full-suite-common:
	@$(REPORTED) test-suites TESTFLAGS='-run TestSuites/^common'
full-suite-e2e:
	@$(REPORTED) test-suites TESTFLAGS='-run TestSuites/^e2e'
full-suite-kubernetes:
	@$(REPORTED) test-suites TESTFLAGS="-skip 'TestSuites/^(common|e2e)'"
# PART=libraries runs these three. The last one skips only the tests of the other two, so a new test needs no entry.
.PHONY: full-libraries
full-libraries: $(addprefix full-,$(LIBRARY_PARTS))
full-libraries-suites:
	@$(REPORTED) test-libraries TESTFLAGS='-run ^TestSuites'
full-libraries-holders:
	@$(REPORTED) test-libraries TESTFLAGS='-run ^TestHolders'
full-libraries-other:
	@$(REPORTED) test-libraries TESTFLAGS="-skip '^Test(Suites|Holders)'"
full-dist:
	@$(REPORTED) test-dist
full-cross full-simulate full-fuzz: full-%:
	@$(MAKE) --no-print-directory $*
full-laptop:
	tests/laptop.sh make test
full-vet:
	$(call vet_each,$(LARGE_MODULES))
	$(GO) -C tests/e2e/interop/suites/kubernetes vet go.etcd.io/etcd/server/v3/embed
# Each half has the mutations whose descriptions begin with certain letters.
full-prove-1:
	@$(MAKE) --no-print-directory prove ONLY='^[a-l]'
full-prove-2:
	@$(MAKE) --no-print-directory prove ONLY='^[^a-l]'
