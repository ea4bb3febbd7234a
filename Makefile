# The short way to everything; CMake does the work. `make help` lists the main targets.

BUILD := build
JOBS  ?= $(shell nproc 2>/dev/null)
SEEDS ?= 2000
FUZZ_SECONDS ?= 60
BANK_SECONDS ?= 600

##@ Build and install
.PHONY: all demo install deb clients image everything clean help help-all deps deps-checks deps-ci deps-all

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

everything: deps ## also build the tests, simulators and microbenchmarks
	@cmake --preset release >/dev/null
	@cmake --build $(BUILD) -j $(JOBS)

clean: ## remove build/
	@rm -rf $(BUILD)

MAIN_TARGETS := all demo install deb clients image clean test format bench help-all

help: ## list the main targets
	@for target in $(MAIN_TARGETS); do \
		awk -F ':.*## ' -v target=$$target '$$1 == target {printf "  make %-9s %s\n", $$1, $$2}' Makefile; done

help-all: ## list all targets: more tests, simulators, sanitizers and benchmarks
	@awk -F ':.*## ' '/^##@ /{printf "%s%s\n", groups++ ? "\n" : "", substr($$0, 5)} \
		/^[a-z0-9-]+:.*## /{printf "  make %-21s %s\n", $$1, $$2}' Makefile

deps:
	@cmake/install-dependencies.sh

deps-checks:
	@cmake/install-dependencies.sh --checks

deps-ci:
	@cmake/install-dependencies.sh --ci

deps-all:
	@cmake/install-dependencies.sh --all

##@ Test
.PHONY: test test-change soak release-check test-zeromq

# docs/internals/testing.md describes the tiers. "slow" is the earlier name of the gate.
ALSO :=
STRICT :=
RUN = tests/run.sh $(BUILD) $(if $(AREA),--area '$(AREA)') $(if $(MINUTES),--minutes '$(MINUTES)')

test: ## the quick tests; ALSO=gate adds those of CI; ends with "N passed, N failed, N skipped"
	$(if $(filter-out gate,$(ALSO)),$(error ALSO takes "gate", not "$(ALSO)"; 'make soak' runs the other tests))
	@cmake/install-dependencies.sh $(if $(ALSO),--ci,--quick)
	@KV_TARGET=$(if $(ALSO),all,kv_quick) $(RUN) $(if $(filter-out 0,$(STRICT)),--strict) -L '^(quick$(if $(ALSO),|gate))$$'

SINCE ?= HEAD

test-change: ## the tests of any tier that belong to your changes; SINCE=COMMIT includes later commits; MINUTES limits it
	@cmake/install-dependencies.sh --quick
	@cmake --preset release -B $(BUILD) >/dev/null
	@needs="$$(python3 -B tests/runner/main.py $(BUILD) --since '$(SINCE)' --area '$(AREA)' --needs)" && \
		if [ -n "$$needs" ]; then cmake/install-dependencies.sh "$$needs" && $(RUN) --since '$(SINCE)'; fi

soak: deps-all ## all other tests, in pieces that can be resumed; MINUTES=30 and AREA="backup restore" limit it
	@$(RUN) --soak

release-check: deps-all ## in a second clone: this release's part of the soak, CI and Kubernetes (root); MINUTES limits it
	@AREA='$(AREA)' MINUTES='$(MINUTES)' tests/release_check.sh $(BUILD)

test-zeromq: deps-ci ## all system tests that apply to it, with libzmq as every process's transport
	@KV_TRANSPORT=zeromq $(RUN) -L '^(system|story)$$' -LE '^direct$$' -E '_long|_all|impatient'

##@ Simulators, fuzzers and sanitizers
.PHONY: sim sim-cores sim-bft bank build-fuzz fuzz asan build-asan asan-quick tsan build-tsan
.PHONY: asan-light tsan-quick

sim: everything ## SEEDS=2000 fresh seeds of the node and core simulators, ten times as many of the multicast one
	@$(BUILD)/bin/kvsim-node --seeds $(SEEDS) --jobs $(JOBS)
	@$(BUILD)/bin/kvsim-node --transactions --seeds $(SEEDS) --jobs $(JOBS)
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

sim-cores: everything ## which planted bugs of the core simulator the node simulator finds; 15 minutes
	@$(BUILD)/bin/kvsim-node-mutants --all-planted --first 1 --jobs $(JOBS) || test $$? = 1

leads: everything ## store a good scenario for each planted bug of the node simulator, or for BUGS="a b"
	@tests/sim/node/leads.sh $(BUILD)/bin/kvsim-node-planted 30 $(BUGS)
.PHONY: leads

sim-bft: everything ## 100,000 fresh seeds with Byzantine replicas, for each kind of service
	@for kind in process machine; do $(BUILD)/bin/kvsim-bft --$$kind --seeds 100000 --jobs $(JOBS) || exit 1; done

bank: everything ## BANK_SECONDS=600 of transfers while keys move and nodes die; then while nodes and partitions change
	@KV_BIN=$(BUILD)/bin KV_BANK_SECONDS=$(BANK_SECONDS) bash tests/system/bank.sh
	@KV_BIN=$(BUILD)/bin KV_BANK_SECONDS=30 bash tests/system/elastic_bank.sh
	@for bank in procedure service; do KV_BIN="$(abspath $(BUILD))/bin" KV_BANK_SECONDS=120 bash tests/system/$${bank}_bank.sh || exit 1; done

build-fuzz: deps-ci
	@cmake --preset fuzz >/dev/null
	@cmake --build $(BUILD)/fuzz -j $(JOBS) --target kv_fuzzers

fuzz: build-fuzz ## every fuzzer for FUZZ_SECONDS=60
	@tests/fuzz/run.sh $(BUILD)/fuzz/fuzz $(FUZZ_SECONDS)

asan: deps-checks ## the tests under AddressSanitizer and UndefinedBehaviorSanitizer
	@cmake --preset asan-ubsan >/dev/null
	@cmake --build $(BUILD)/asan-ubsan -j $(JOBS)
	@ctest --test-dir $(BUILD)/asan-ubsan --output-on-failure -j $(JOBS) -LE soak

build-asan: deps
	@cmake --preset asan-ubsan >/dev/null
	@cmake --build $(BUILD)/asan-ubsan -j $(JOBS) --target kv_installed kv_unit_tests kvsim-node

asan-quick: build-asan ## the same for the unit tests, 20 seeds of the node, and one cluster with a gateway
	@ctest --test-dir $(BUILD)/asan-ubsan --output-on-failure --no-tests=error -j $(JOBS) -R '^(unit\..*|system\.gate_redis)$$'
	@nice $(BUILD)/asan-ubsan/bin/kvsim-node --seeds 20 --first 1 --jobs $(JOBS)

# Each of these quick tests takes from 5 to 100 s under ASan.
HEAVY_IN_ASAN := client_(keys|large|scan|verdicts)|engine_(cut.*|locks|model|overtaking|state|workers)|kv_kv_model|oracle(_locks|_planner.*)?|sim_costs|store(_map)?

asan-light: build-asan ## the same for the light unit tests, 5 seeds, and that cluster
	@python3 -B tests/runner/main.py $(BUILD)/asan-ubsan --strict -L '^quick$$' -R '^(unit\..*|system\.gate_redis)$$' -E '^unit\.($(HEAVY_IN_ASAN))$$'
	@$(BUILD)/asan-ubsan/bin/kvsim-node --seeds 5 --first 1 --jobs $(JOBS)

tsan: deps-checks ## the tests under ThreadSanitizer
	@cmake --preset tsan >/dev/null
	@cmake --build $(BUILD)/tsan -j $(JOBS)
	@tests/ci/without_races.sh ctest --test-dir $(BUILD)/tsan --output-on-failure -j $(JOBS) -LE soak

build-tsan: deps
	@cmake --preset tsan >/dev/null
	@cmake --build $(BUILD)/tsan -j $(JOBS) --target kv_installed

tsan-quick: build-tsan ## the same for three scripts: the thread pool, backups, and the HTTP gateway
	@tests/ci/without_races.sh ctest --test-dir $(BUILD)/tsan --output-on-failure --no-tests=error -R '^system\.(workers|backup|gate_http)$$'

##@ Test with other software
.PHONY: redis-suite redis-apps kubernetes first-week fresh-debian-12 fresh-debian-13

redis-suite: everything ## Redis' own tests against kvgate (needs tcl, and fetches Debian's source of Redis)
	@KV_BIN="$(abspath $(BUILD))/bin" tests/gate/redis_suite.sh

redis-apps: all ## Redis libraries for Python, Ruby, PHP and Node.js against kvgate (fetches from npm and Debian 13); 100,000 jobs through failovers
	@cmake/install-dependencies.sh --redis-apps
	@tests/gate/fetch_apps.sh $(BUILD)/redis-apps
	@cd tests/gate && KV_GEMS="$(abspath $(BUILD))/redis-apps/gems" KV_BIN="$(abspath $(BUILD))/bin" NODE_PATH="$(abspath $(BUILD))/redis-apps/node_modules" KV_JOBS=100000 \
		/usr/bin/python3 -B -W ignore -m unittest -v test_apps test_large_apps test_balancer test_failover test_job_costs test_libraries

kubernetes: ## test the image and the Helm chart against a real control plane (root); or only SCENARIOS="..."
	@tests/operate/kubernetes/run.sh $(BUILD) $(SCENARIOS) || test $$? = 77

first-week: everything ## the manual's commands on three fresh Debian systems; lintian; completions (root)
	@cmake/install-dependencies.sh --first-week
	@ctest --test-dir $(BUILD) --output-on-failure -R '^operate\.(first_week_fresh|packages)$$'

fresh-debian-12: deps-ci ## make demo, make install and the README's program on a minimal Debian 12 (root); then THEN="test deb"
	@tests/operate/fresh_debian.sh bookworm $(THEN)

fresh-debian-13: deps-ci ## the same on Debian 13
	@tests/operate/fresh_debian.sh trixie $(THEN)

##@ Maintain the source
.PHONY: format lint clang coverage reference durations screenshots

format: ## format all code in place
	@git ls-files '*.c' '*.h' | xargs clang-format -i

lint: clang ## formatting, tidy rules, a build with clang, and clang-tidy
	@for check in format size docs; do tests/tidy/check_$$check.sh || [ $$? = 77 ] || exit 1; done
	@ANALYZER_NODES=225000 tests/tidy/check_clang_tidy.sh $(BUILD)/clang || [ $$? = 77 ]

clang: deps-ci ## compile everything with clang, the fuzzers too; a warning is an error
	@cmake --preset clang >/dev/null
	@cmake --build $(BUILD)/clang -j $(JOBS)

coverage: deps-checks ## line coverage of the tests
	@cmake --preset coverage >/dev/null
	@cmake --build $(BUILD)/coverage -j $(JOBS)
	@ctest --test-dir $(BUILD)/coverage -j $(JOBS) -LE soak >/dev/null || true
	@tests/coverage.sh $(BUILD)/coverage

reference: all ## regenerate the tables in docs/reference, and the list of unsupported Redis commands
	@cmake/install-dependencies.sh --quick
	@KV_BIN="$(abspath $(BUILD))/bin" bash tests/stories/reference_pages.sh --write
	@cd tests/gate && KV_BIN="$(abspath $(BUILD))/bin" KV_REWRITE=1 bash ../support/unittest.sh \
		test_redis.BesideRedis.test_the_manual_lists_the_commands_of_redis_7_0_that_the_gateway_lacks

screenshots: all ## make the manual's pictures of the console and the status page, with Chromium
	@tests/operate/screenshots.sh $(BUILD)/bin

durations: ## copy the CPU seconds of each test's last run to tests/tiers.txt; or only of AREA="..."
	@python3 -B tests/runner/main.py $(BUILD) --record --area '$(AREA)'

##@ Benchmark
.PHONY: bench bench-compare bench-scaling bench-scaling-curves bench-overload bench-locks
.PHONY: bench-calls bench-elastic bench-backup bench-catch-up bench-regions bench-services
.PHONY: bench-service-pace bench-size bench-ycsb

LAST_RELEASE := 0.12
RELEASE_BUILD = $(BUILD)/optimized-$(LAST_RELEASE)

bench: everything ## gets, puts and wide commands on 3 nodes, interleaved with the last release and a bare program
	@bash tests/compat/build_released.sh $(LAST_RELEASE) $(RELEASE_BUILD) "-O2 -g" || [ $$? = 77 ]
	@OTHER="$${OTHER:-$$(ls -d $(RELEASE_BUILD)/bin 2>/dev/null)}" bench/scripts/run.sh $(BUILD)/bin
	@bench/scripts/cross.sh $(BUILD)/bin
	@bench/scripts/partitions.sh $(BUILD)/bin

bench-compare: everything ## benchmark against Debian's etcd, ZooKeeper and Redis, in interleaved rounds (root)
	@bench/scripts/compare.sh $(BUILD)/bin

bench-ycsb: all ## YCSB A to F through libkv, HTTP and Redis, beside etcd and Valkey, into build/ycsb.svg (root)
	@cmake/install-dependencies.sh --scaling-curves
	@bench/scripts/ycsb.sh $(BUILD)/bin $(BUILD)/ycsb.svg

bench-scaling: everything ## throughput on 1 to 8 partitions, every node under the same CPU quota (root)
	@bench/scripts/scaling.sh $(BUILD)/bin

bench-scaling-curves: ## plot simulated throughput and latency on 1 to 16 partitions, into build/scaling.svg
	@cmake/install-dependencies.sh --scaling-curves
	@cmake --preset release >/dev/null
	@cmake --build $(BUILD) -j $(JOBS) --target kvsim-scale
	@bench/scripts/scaling_curves.sh $(BUILD)/bin $(BUILD)/scaling.svg

bench-planner: everything ## an hour: hashed, planned and ideal placement on imitated machines, into build/planner*.svg
	@cmake/install-dependencies.sh --scaling-curves
	@bench/scripts/chirper.py partitions $(BUILD)/bin $(BUILD)/planner.svg
	@bench/scripts/chirper.py time $(BUILD)/bin $(BUILD)/planner-time.svg
.PHONY: bench-planner

bench-order-entry: everything ## plot order entry on 1 to 8 imitated partitions, into build/order-entry.svg
	@cmake/install-dependencies.sh --scaling-curves
	@bench/scripts/tpcc_scaling.py $(BUILD)/bin $(BUILD)/order-entry.svg
.PHONY: bench-order-entry

bench-overload: everything ## plot goodput against offered load, beside etcd, into build/overload.svg (root)
	@cmake/install-dependencies.sh --scaling-curves
	@bench/scripts/overload.sh $(BUILD)/bin $(BUILD)/overload.svg

bench-locks: everything ## waiting for locks; OTHER_KVD=FILE adds a column for another version
	@bench/scripts/locks.sh $(BUILD)/bin 5 $(OTHER_KVD)
	@bench/scripts/lock_costs.py 3 $(BUILD)/bin $(BUILD)/client/lib/libkv.so

bench-placement: everything ## create, move and locate; a placed tenant; the oracle's memory
	@bench/scripts/placement.sh $(BUILD)/bin
.PHONY: bench-placement

bench-size: everything ## KEYS=3000000 keys, of which a tenth is cached; OTHER_KVD=FILE adds a column for an older version (root)
	@bench/scripts/size.py $(BUILD)/bin $(or $(KEYS),3000000) $(or $(ROUNDS),3) $(OTHER_KVD) "$(abspath $(BUILD))/bin/kvd"

bench-calls: everything ## benchmark procedures in each mode, on 3 nodes
	@bench/scripts/calls.sh $(BUILD)/bin

bench-elastic: everything ## throughput while partitions are added and retired, a node is replaced and keys are rebalanced
	@bench/scripts/elastic.sh $(BUILD)/bin

bench-backup: all ## back up, check and restore 400 MB and 4 GB; what increments of 1 GB transfer
	@bench/scripts/backup.py $(BUILD)/bin

bench-catch-up: all ## what it costs when a node comes back, also over a link of 140 ms (root)
	@bench/scripts/catch_up.sh $(BUILD)/bin

bench-regions: all ## a cluster across three regions, beside etcd, and with broken links (root)
	@bench/scripts/regions.sh $(BUILD)/bin

bench-services: everything ## benchmark BFT services against a crash-tolerant one
	@bench/scripts/services.sh $(BUILD)/bin

bench-service-pace: everything ## 21 minutes: a slow BFT leader is replaced, and a healthy one is not
	@KV_BIN="$(abspath $(BUILD))/bin" bash tests/service/pace.sh
