# The short way to everything; CMake does the work. `make help` lists the main targets.

BUILD := build
JOBS  ?= $(shell nproc 2>/dev/null)
SEEDS ?= 2000
FUZZ_SECONDS ?= 60
BANK_SECONDS ?= 600
# cmake/install-dependencies.sh puts a compiler and CMake here, if the system's are too old.
export PATH := $(CURDIR)/build/tools/bin:$(PATH)

##@ Build and install
.PHONY: all demo install deb clients image everything clean help help-all

all: ## build the programs into build/bin, and the library
	@cmake/install-dependencies.sh --demo
	@cmake --preset release >/dev/null
	@cmake --build $(BUILD) -j $(JOBS) --target kv_installed

demo: all ## a real 3-node cluster: commands over partitions, a YCSB load, a node killed
	@docs/examples/demo.sh $(BUILD)/bin

# Some shells leave the tilde of PREFIX=~/kv to make.
INSTALL_PREFIX = $(if $(filter ~ ~/%,$(firstword $(PREFIX))),$(patsubst ~%,$$HOME%,$(PREFIX)),$(or $(PREFIX),/usr/local))

install: ## install programs, library, manual and units into PREFIX=/usr/local
	@cmake/install-dependencies.sh --programs
	@cmake --preset release >/dev/null
	@cmake --build $(BUILD) -j $(JOBS) --target kv_installed
	@cmake --install $(BUILD) --prefix "$(INSTALL_PREFIX)"

deb: ## Debian packages in build/deb
	@cmake/install-dependencies.sh --packages
	@KV_COMPLETE=ON cmake --preset release >/dev/null
	@cmake --build $(BUILD) -j $(JOBS) --target kv_installed
	@cmake/packaging/build.sh $(BUILD) $(BUILD)/deb

clients: ## the client packages for Python, JavaScript and Go in build/clients
	@cmake/install-dependencies.sh --clients
	@cmake/packaging/clients.sh $(BUILD)/clients

IMAGE := kv
DEBIAN_RELEASE = $(shell exec 2>/dev/null; . /etc/os-release && [ "$$ID" = debian ] && [ "$$VERSION_ID" -ge 12 ] && echo $$VERSION_ID)
BASE = docker.io/library/debian:$(or $(DEBIAN_RELEASE),12)-slim
# Docker and Podman may be only clients of an engine that does not run. macOS has no timeout.
BUILDER = $(shell for name in docker podman; do $(if $(shell command -v timeout;),timeout 20) $$name info >/dev/null 2>&1 && echo $$name && exit; done; command -v buildah)

# The build stage has no history, so it gets the commit's time from here.
image: SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null)
# The engine may have fewer cores than this machine, so JOBS counts only if the user sets it.
IMAGE_ARGUMENTS = $(foreach name,BASE $(if $(filter file,$(origin JOBS)),,JOBS) KV_DEB_VERSION SOURCE_DATE_EPOCH,$(if $($(name)),--build-arg '$(name)=$($(name))'))

# The default image format of Podman and buildah has no HEALTHCHECK.
image: ## the container image IMAGE=kv; BASE, BUILDER and BUILDER_OPTIONS say how to build it
	$(if $(BUILDER),,$(error there is no image builder that works; start Docker's engine and check that 'docker info' succeeds, or install Podman or buildah))
	@BUILDAH_FORMAT=docker $(BUILDER) build $(BUILDER_OPTIONS) $(IMAGE_ARGUMENTS) -t $(IMAGE) -f cmake/packaging/container/Containerfile .

everything: ## also build the tests, simulators and microbenchmarks
	@cmake/install-dependencies.sh
	@cmake --preset release >/dev/null
	@cmake --build $(BUILD) -j $(JOBS)

clean: ## remove build/
	@rm -rf $(BUILD)

MAIN_TARGETS := all demo install deb clients image clean test format bench help-all

help: ## list the main targets
	@for target in $(MAIN_TARGETS); do \
		awk -F ':.*## ' -v target=$$target '$$1 == target {printf "  make %-9s %s\n", $$1, $$2}' Makefile; done

help-all: ## list all targets: more tests, simulators and fuzzers
	@awk -F ':.*## ' '/^##@ /{printf "%s%s\n", groups++ ? "\n" : "", substr($$0, 5)} \
		/^[a-z0-9-]+:.*## /{printf "  make %-21s %s\n", $$1, $$2}' Makefile

##@ Test
.PHONY: test test-change soak release-check

# docs/internals/testing.md describes the tiers.
ALSO :=
STRICT :=
PRESET :=
RUN = tests/run.sh $(BUILD) $(if $(AREA),--area '$(AREA)') $(if $(MINUTES),--minutes '$(MINUTES)')

test: ## the quick tests; ALSO=gate adds those of CI; PRESET=asan or tsan runs them under a sanitizer
ifneq ($(PRESET),)
	@JOBS=$(JOBS) tests/ci/preset.sh $(PRESET)
else
	$(if $(filter-out gate,$(ALSO)),$(error ALSO takes "gate", not "$(ALSO)"; 'make soak' runs the other tests))
	@cmake/install-dependencies.sh $(if $(ALSO),--ci,--quick)
	@KV_TARGET=$(if $(ALSO),all,kv_quick) $(RUN) $(if $(filter-out 0,$(STRICT)),--strict) -L '^(quick$(if $(ALSO),|gate))$$'
endif

SINCE ?= HEAD

test-change: ## the tests of any tier that belong to your changes; SINCE=COMMIT includes later commits; MINUTES limits it
	@cmake/install-dependencies.sh --quick
	@cmake --preset release -B $(BUILD) >/dev/null
	@needs="$$(python3 -B tests/runner/main.py $(BUILD) --since '$(SINCE)' --area '$(AREA)' --needs)" && \
		if [ -n "$$needs" ]; then cmake/install-dependencies.sh "$$needs" && $(RUN) --since '$(SINCE)'; fi

soak: ## all other tests, in pieces that can be resumed; MINUTES=30 and AREA="backup restore" limit it
	@cmake/install-dependencies.sh --all
	@$(RUN) --soak

release-check: ## in a second clone: this release's part of the soak, CI and Kubernetes (root); MINUTES limits it
	@cmake/install-dependencies.sh --all
	@AREA='$(AREA)' MINUTES='$(MINUTES)' tests/release_check.sh $(BUILD)

##@ Simulators and fuzzers
.PHONY: sim bank fuzz

sim: everything ## SEEDS=2000 fresh seeds of the node and core simulators, ten times as many of the multicast one
	@$(BUILD)/bin/kvsim-node --seeds $(SEEDS) --jobs $(JOBS)
	@$(BUILD)/bin/kvsim-node --transactions --seeds $(SEEDS) --jobs $(JOBS)
	@$(BUILD)/bin/kvsim-node --mixes --seeds $(SEEDS) --jobs $(JOBS)
	@$(BUILD)/bin/kvsim-node --backups --seeds $(SEEDS) --jobs $(JOBS)
	@$(BUILD)/bin/kvsim-node --splits --seeds $(SEEDS) --jobs $(JOBS)
	@$(BUILD)/bin/kvsim-node --with-splits --seeds $(SEEDS) --jobs $(JOBS)
	@$(BUILD)/bin/kvsim-node --ordered --seeds $(SEEDS) --jobs $(JOBS)
	@$(BUILD)/bin/kvsim-node --catch-up --seeds $(SEEDS) --jobs $(JOBS)
	@$(BUILD)/bin/kvsim-node --provoked --seeds $(SEEDS) --jobs $(JOBS)
	@$(BUILD)/bin/kvsim-node --clocks --seeds $(SEEDS) --jobs $(JOBS)
	@$(BUILD)/bin/kvsim-node --bft --seeds $(SEEDS) --jobs $(JOBS)
	@$(BUILD)/bin/kvsim-node --gateways --seeds $(SEEDS) --jobs $(JOBS)
	@$(BUILD)/bin/kvsim-node-planted --gateways --all-planted --first 1 --jobs $(JOBS)
	@$(BUILD)/bin/kvsim-node-planted --transactions --all-planted --first 1 --jobs $(JOBS)
	@$(BUILD)/bin/kvsim --seeds $(SEEDS) --first $$(date +%s) --jobs $(JOBS)
	@$(BUILD)/bin/kvsim multicast --seeds $(SEEDS)0 --first $$(date +%s) --jobs $(JOBS)

bank: everything ## BANK_SECONDS=600 of transfers while keys move and nodes die; then while nodes and partitions change
	@KV_BIN=$(BUILD)/bin KV_BANK_SECONDS=$(BANK_SECONDS) bash tests/system/bank.sh
	@KV_BIN=$(BUILD)/bin KV_BANK_SECONDS=30 bash tests/system/elastic_bank.sh
	@for bank in procedure service; do KV_BIN="$(abspath $(BUILD))/bin" KV_BANK_SECONDS=120 bash tests/system/$${bank}_bank.sh || exit 1; done

fuzz: ## every fuzzer for FUZZ_SECONDS=60
	@JOBS=$(JOBS) tests/ci/preset.sh fuzz build
	@tests/fuzz/run.sh $(BUILD)/fuzz/fuzz $(FUZZ_SECONDS)

##@ Test with other software
.PHONY: redis-suite redis-apps kubernetes

redis-suite: everything ## Redis' own tests against kvgate (needs tcl, and fetches Debian's source of Redis)
	@KV_BIN="$(abspath $(BUILD))/bin" tests/gate/redis_suite.sh

redis-apps: all ## Redis libraries for Python, Ruby, PHP and Node.js against kvgate (fetches from npm and Debian 13); 100,000 jobs through failovers
	@cmake/install-dependencies.sh --redis-apps
	@tests/gate/fetch_apps.sh $(BUILD)/redis-apps
	@cd tests/gate && KV_GEMS="$(abspath $(BUILD))/redis-apps/gems" KV_BIN="$(abspath $(BUILD))/bin" NODE_PATH="$(abspath $(BUILD))/redis-apps/node_modules" KV_JOBS=100000 \
		/usr/bin/python3 -B -W ignore -m unittest -v test_apps test_large_apps test_balancer test_failover test_job_costs test_libraries

kubernetes: ## test the image and the Helm chart against a real control plane (root); or only SCENARIOS="..."
	@tests/operate/kubernetes/run.sh $(BUILD) $(SCENARIOS) || test $$? = 77

##@ Maintain the source
.PHONY: format lint reference

format: ## format all code in place
	@git ls-files '*.c' '*.h' | xargs clang-format-22 -i

lint: ## formatting, tidy rules, a build with clang, and clang-tidy
	@JOBS=$(JOBS) tests/ci/preset.sh clang
	@for check in format size docs; do tests/tidy/check_$$check.sh || [ $$? = 77 ] || exit 1; done
	@ANALYZER_NODES=225000 tests/tidy/check_clang_tidy.sh $(BUILD)/clang

reference: all ## regenerate the tables in docs/reference, and the list of unsupported Redis commands
	@cmake/install-dependencies.sh --quick
	@KV_BIN="$(abspath $(BUILD))/bin" bash tests/stories/reference_pages.sh --write
	@cd tests/gate && KV_BIN="$(abspath $(BUILD))/bin" KV_REWRITE=1 bash ../support/unittest.sh \
		test_redis.BesideRedis.test_the_manual_lists_the_commands_of_redis_7_0_that_the_gateway_lacks

##@ Benchmark
.PHONY: bench

LAST_RELEASE := 0.13
RELEASE_BUILD = $(BUILD)/optimized-$(LAST_RELEASE)
NAME :=
ARGS :=
BENCH_SCRIPT = $(shell find bench/scripts -type f -perm -u+x -name '$(NAME).*')

bench: everything ## gets and puts beside the last release; or NAME=x ARGS="..." for a script of bench/scripts
ifneq ($(NAME),)
	$(if $(BENCH_SCRIPT),,$(error there is no benchmark "$(NAME)"; docs/bench names them))
	$(if $(filter %.svg,$(ARGS)),@cmake/install-dependencies.sh --scaling-curves)
	@$(BENCH_SCRIPT) $(BUILD)/bin $(ARGS)
else
	@bash tests/compat/build_released.sh $(LAST_RELEASE) $(RELEASE_BUILD) "-O2 -g" || [ $$? = 77 ]
	@bench/scripts/builds.py $(BUILD)/bin $$([ ! -d $(RELEASE_BUILD)/bin ] || echo --other $(RELEASE_BUILD)/bin) $(ARGS)
endif
