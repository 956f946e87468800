# The front door. `make help` lists the targets.
BUILD := build/release
SHELL := /bin/sh
MAKEFLAGS += --no-print-directory

ONLY ?=
FRESH ?=
NODES ?= 3
SEEDS ?= 2000
FROM ?= 1
ROUNDS ?= 50
SECONDS ?= 60
DESTDIR ?=
PREFIX ?= /usr/local
TUNED ?=
TUNE := $(if $(filter 1,$(TUNED)),tuned)
PROGRAMS := $(if $(TUNE),build/tuned,$(BUILD))
PACKAGED := cairnd cairn cairn-csi cairn-inspect cairn-bench srpc-ping srpc-perf srpc-doctor

# Packages are installed before CMake looks for them. Ninja and ctest use all cores by themselves.
.NOTPARALLEL:
.PHONY: help estimate-run estimate-test setup setup-build setup-deb setup-image setup-test setup-bench configure build tuned run cluster test test-full arm64 test-arm64 unit asan tsan check tidy format reference bench sim crash fuzz soak install install-srpc deb image clean

help:
	@echo "Targets:"
	@sed -n 's/^## /  /p' Makefile

setup:
	@scripts/setup.sh
setup-build:
	@scripts/setup.sh --build
setup-deb:
	@scripts/setup.sh --deb
setup-image:
	@scripts/setup.sh --image
setup-test:
	@scripts/setup.sh --test
setup-bench:
	@scripts/setup.sh --bench

estimate-run estimate-test:
	@scripts/estimate $(@:estimate-%=%) $(BUILD)

# Again after any package was installed: tests and benchmark programs exist only where CMake has found their libraries.
configure:
	@[ -f $(BUILD)/build.ninja ] && [ $(BUILD)/configured -nt /var/lib/dpkg/status ] || \
	  { echo "configure: $(BUILD)"; cmake --preset release >/dev/null && touch $(BUILD)/configured; }

## make run                 install what is missing, build, and start one node in ./run (Ctrl-C stops it)
run: estimate-run setup-build $(TUNE) configure
	@cmake --build $(BUILD) --target cairnd cairn
	@exec scripts/run --bin $(PROGRAMS)/cairnd

## make cluster [NODES=3]   the same for a cluster on this machine, in ./run/cluster
cluster: estimate-run setup-build $(TUNE) configure
	@cmake --build $(BUILD) --target cairnd cairn
	@exec scripts/cluster --bin $(PROGRAMS) --nodes $(NODES)

## make build               install what is missing and build everything into build/release
build: setup-test configure
	@cmake --build $(BUILD)

## make tuned               a faster cairnd, compiled by a profile of its work; run, install, deb and bench take it with TUNED=1
tuned: setup configure
	@cmake --build $(BUILD) --target cairnd cairn cairn-bench bench_http_load bench_iscsi_bare_host peer_iscsi_load
	@scripts/tune

## make test                install what is missing, build, and run the short suite: unit tests, real clients, samples, linters
test: estimate-test setup-test configure
	@cmake --build $(BUILD) --target test_programs
	@scripts/npm-install
	@ctest --test-dir $(BUILD) --output-on-failure -j5 -LE full

## make test-full           all tests, in stages; continues an unfinished run. ONLY="stage ..." selects, FRESH=1 starts over
test-full: setup build
	@scripts/npm-install
	@scripts/test-full $(if $(FRESH),--fresh) $(ONLY)

## make arm64               on x86-64, cross-compile the programs and the unit tests into build/arm64
arm64:
	@scripts/setup.sh --arm64
	@scripts/arm64-sysroot
	@[ -f build/arm64/build.ninja ] || cmake --preset arm64 >/dev/null
	@cmake --build build/arm64 --target test_programs

## make test-arm64          run them in an emulated ARM64 machine, also with the data and the nodes of x86-64; as root
test-arm64: arm64 configure
	@cmake --build $(BUILD) --target cairnd cairn
	@CAIRN_BUILD=build/arm64 scripts/check-frames
	@python3 tests/arm64/test_node.py
	@python3 tests/arm64/test_units.py

## make unit                only the unit tests
unit: setup-test configure
	@cmake --build $(BUILD) --target test_programs
	@ctest --test-dir $(BUILD) --output-on-failure -j2 -L unit

## make asan, make tsan     the unit tests under AddressSanitizer and UBSan, under ThreadSanitizer
asan tsan: setup-test
	@[ -f build/$@/build.ninja ] || cmake --preset $@ >/dev/null
	@cmake --build build/$@
	@ctest --test-dir build/$@ --output-on-failure -j2 -L unit

## make check               format, layers, names, bans, hygiene, docs, generated pages, sizes, Python, the console, headers, clang-tidy on all files; minutes the first time
check: setup-test configure
	@cmake --build $(BUILD) --target generated $(PACKAGED)
	@scripts/check --self-test
	@scripts/check-console
	@scripts/check

## make tidy                ESLint and tsc on the console, and clang-tidy on the new files, as CI runs them after `make test`; minutes the first time
tidy: setup-test configure
	@cmake --build $(BUILD) --target generated
	@scripts/check-console
	@scripts/check-tidy --new

## make format              format every C++ file, and the console
format: setup-test
	@scripts/format
	@scripts/npm-install console
	@npm --prefix console run --silent format

## make reference           build the programs, and generate the man pages and the reference pages from them
reference: setup-build configure
	@cmake --build $(BUILD) --target $(PACKAGED)
	@scripts/reference

## make bench [ONLY=name]   measure against the peers: build/bench/NAME.json and a table
bench: setup-bench configure $(TUNE)
	@cmake --build $(BUILD) --target bench_programs counting_disks srpc-perf cairn-bench cairnd cairn
	@bench/run.py --build $(PROGRAMS) $(ONLY)

## make sim SEEDS=n FROM=k  run n simulations from seed k
sim: setup-build configure
	@cmake --build $(BUILD) --target cairn-sim
	@$(BUILD)/cairn-sim --seeds $(SEEDS) --from $(FROM)

## make crash ROUNDS=n      kill a node n times under load and check what it acknowledged
crash: setup-test configure
	@cmake --build $(BUILD) --target cairnd cairn
	@tests/crash/looper.py --bin $(BUILD) --rounds $(ROUNDS)
	@tests/crash/version_looper.py --bin $(BUILD) --rounds $(ROUNDS)
	@tests/crash/volume_looper.py --bin $(BUILD) --rounds $(ROUNDS)

## make fuzz SECONDS=n      run every fuzz target for n seconds
fuzz: setup-test
	@scripts/fuzz --seconds $(SECONDS)

## make soak SECONDS=n      64 clients that come, call and are killed, for n seconds (3600); then the server must hold no more
soak: SECONDS := 3600
soak: setup-test configure
	@cmake --build $(BUILD) --target srpc_soak
	@CAIRN_BIN=$(BUILD) tests/soak/soak.py --seconds $(SECONDS)

## make install DESTDIR=d   install the programs below d/usr/local (PREFIX= for elsewhere)
install: setup-build $(TUNE) configure
	@cmake --build $(BUILD) --target cairnd cairn cairn-inspect cairn-bench
	@install -D -m 755 -t "$(DESTDIR)$(PREFIX)/bin" $(PROGRAMS)/cairnd $(BUILD)/cairn $(BUILD)/cairn-inspect $(BUILD)/cairn-bench
	@echo "installed cairnd, cairn, cairn-inspect and cairn-bench into $(DESTDIR)$(PREFIX)/bin"

## make install-srpc DESTDIR=d  install SRPC alone, as a CMake package with its programs, below d/usr/local (PREFIX=)
install-srpc: setup-build configure
	@cmake --build $(BUILD) --target cairn_srpc srpc-ping srpc-perf srpc-doctor
	@DESTDIR="$(DESTDIR)" cmake --install $(BUILD) --component srpc --prefix "$(PREFIX)" >/dev/null
	@echo "installed SRPC into $(DESTDIR)$(PREFIX): find_package(srpc), srpc-ping, srpc-perf, srpc-doctor"

## make deb                 install what is missing, build, and make a Debian package in build/
deb: setup-deb $(TUNE) configure
	@cmake --build $(BUILD) --target $(PACKAGED)
	@packaging/build-deb --bin $(BUILD) --cairnd $(PROGRAMS)/cairnd --out build

## make image               the same, and from that package a container image: the OCI archive build/cairn-image.tar
image: setup-image deb
	@packaging/build-image --out build/cairn-image.tar "build/cairn_$$($(PROGRAMS)/cairnd --version | cut -d' ' -f2)_$$(dpkg --print-architecture).deb"

## make clean               remove what was built (not ./run, which holds data)
clean:
	rm -rf build console/generated console/node_modules tests/e2e/js/node_modules tests/cluster/oidc/node_modules
