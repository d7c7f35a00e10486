# Posthouse. `make help` says what there is. Everything installs what it needs and says so.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.DELETE_ON_ERROR:

# Outside the checkout, so that fresh clones share what was built.
export CARGO_TARGET_DIR ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/posthouse/target
# Tests run tools such as blkid, which Debian keeps outside the path of ordinary users.
export PATH := $(PATH):/usr/sbin
# The compiler allocates with jemalloc, and has a fifth of the page faults with transparent huge pages.
build test test-core test-system lint-code: export MALLOC_CONF ?= thp:always,metadata_thp:always
ifdef CI
# CI compiles each crate once, without incremental state, and runs clippy in the same pass.
export CARGO_INCREMENTAL := 0
export CARGO_PROFILE_DEV_CODEGEN_UNITS := 1
build test test-core test-system lint-code: export RUSTC_WORKSPACE_WRAPPER := $(CURDIR)/tests/tools/rustc-with-clippy
endif
ifeq ($(origin TEST),command line)
$(error To select tests, use TESTS=regex)
endif
DATA ?= data
NODE_BIN = $(shell tests/tools/need-node)
NPM = PATH="$(NODE_BIN):$$PATH" npm
POSTHOUSE = $(CARGO_TARGET_DIR)/debug/posthouse

.PHONY: help run setup test test-core test-system lint lint-code first-build bench bench-compare docs clean web build packages test-packages failover faults fuzz sim image image-packages image-test package
.PHONY: update-test container release release-key release-renew release-program

help: ## This list
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 14

packages:
	@tests/tools/need node/packages.txt

test-packages: packages
	@tests/tools/need tests/lab/packages.txt tests/lab/system-packages.txt

web: node/web/dist/mail.html ## Build the front end

%/node_modules/.package-lock.json: %/package.json %/package-lock.json
	cd $* && $(NPM) ci --no-audit --no-fund

# The list includes folders, whose modification times reveal removed files.
WEB_SOURCES = $(shell find $(addprefix node/web/,src public tools *.html package.json tsconfig.json vite.config.ts) $(addprefix docs/,SUMMARY.md guide reference webmail))

# The front end shows the publisher's settings, so it is rebuilt when they change.
PUBLISHER_SETTINGS = POSTHOUSE_DOWNLOAD_URL POSTHOUSE_SOURCE_URL POSTHOUSE_SUPPORT_CONTACT POSTHOUSE_SECURITY_CONTACT
export PUBLISHER_VALUES := $(strip $(foreach name,$(PUBLISHER_SETTINGS),$(if $($(name)),$(name)=$($(name)))))
PUBLISHER_STAMP = node/web/node_modules/.publisher
ifneq ($(PUBLISHER_VALUES),$(file <$(PUBLISHER_STAMP)))
.PHONY: node/web/dist/mail.html
endif

# Webmail is built last, so an interrupted build does not count as complete.
node/web/dist/mail.html: node/web/node_modules/.package-lock.json $(WEB_SOURCES)
	@echo "Building the front end"
	cd node/web && $(NPM) run build
	@echo "$$PUBLISHER_VALUES" >$(PUBLISHER_STAMP)

first-build:
	@[ -e "$(POSTHOUSE)" ] || echo "The first build takes about 12 minutes on two processors. Later builds compile only what has changed."

build: first-build packages web ## Build the server
	@tests/tools/build-server >/dev/null

run: build ## Build, start a node on loopback ports, set it up, show that it works, print what to open (DATA=folder)
	@tests/tools/run $(POSTHOUSE) "$(DATA)"

setup: build ## Start an unconfigured node to try the setup wizard
	@dir=$$(mktemp -d); echo "A node without settings, in $$dir"; $(POSTHOUSE) run --data "$$dir" --listen loopback

test: packages web ## Tests of all crates, a directory login, mail clients, a three-node cluster, a browser
	@tests/tools/test standard

test-core: packages web ## The system tests that CI runs: lost data, access rights, one scenario of each class
	@tests/tools/test core

test-system: packages web $(if $(CLASS)$(TESTS),,lint-code) ## Linters and all system tests, or only some (CLASS=browser, TESTS=regex)
	@tests/tools/test system

lint-code: packages web ## Formatting and linters
	@tests/tools/lint quick

lint: packages web ## Formatting, linters, licences and advisories
	@tests/tools/lint

bench: packages web ## Side by side with Postfix, Dovecot, Cyrus, Radicale, SOGo, slapd and etcd, as ratios
	@tests/tools/need tests/tools/bench-packages.txt
	@tests/tools/bench
	@tests/tools/bench-cluster

bench-compare: packages web ## CPU time of the main operations, against the previous release (or BINARY=file)
	@tests/tools/need <(echo ldap-utils)
	@tests/tools/bench-compare "$(or $(BINARY),$$(tests/tools/build-previous))"

update-test: test-packages web ## Update three nodes from the previous release and roll them back, under load (BINARY=file skips its build)
	@tests/tools/update-test "$(BINARY)"

faults: test-packages web ## Break a cluster of real nodes 1,000 times and verify what clients saw (FAULTS, FAULTS_SEED, FAULTS_LAYOUT)
	@tests/tools/faults

failover: test-packages web ## Measure how long clients wait when the floating address moves (FAILOVER_ROUNDS=50)
	@tests/tools/need-nextest
	FAILOVER_ROUNDS=$(or $(FAILOVER_ROUNDS),50) cargo nextest run --locked -p posthouse-tests --tests --profile failover --no-capture lab::failover::client_

sim: packages web ## Simulated clusters, the office and lifecycle tests and property tests with new seeds (POSTHOUSE_SIM_MINUTES=5)
	@tests/tools/sim

fuzz: packages ## Fuzz every parser for a while (FUZZ_SECONDS=60 each)
	@tests/tools/fuzz

image-packages:
	@image/need

image: packages web image-packages ## The appliance, in the cache folder (FORMATS="iso zst qcow2 ova vhdx")
	$(if $(IMAGE_DEBUG),cargo build --locked,tests/tools/cargo-release) -p posthouse
	@image/build $(FORMATS)

package: packages web ## A Debian package, in the cache folder (PACKAGE_OUT names another one)
	@tests/tools/need image/package/packages.txt
	$(if $(PACKAGE_DEBUG),cargo build --locked,tests/tools/cargo-release) -p posthouse
	@image/package/build

require-signing-key = $(if $(IMAGE_SIGNING_KEY),,$(error Set IMAGE_SIGNING_KEY to the key file; see docs/releasing.md))

release-program: packages web image-packages
	$(if $(IMAGE_DEBUG),cargo build --locked,tests/tools/cargo-release) -p posthouse

container: release-program ## A container image, in the cache folder
	@package=$$(PACKAGE_DEBUG=$(IMAGE_DEBUG) image/package/build); image/container/build "$$package" "$${package%/*}"

release: ## Add a signed release to the folder RELEASE_DIR (IMAGE_SIGNING_KEY=file, RELEASE_SECURITY=1)
	@tests/tools/need image/package/packages.txt
	@version=$$(image/release/next-version); echo "Building release $$version"
	@$(MAKE) --no-print-directory release-program
	@image/release/build $(FORMATS)

release-key: ## Create the signing key IMAGE_SIGNING_KEY (REPLACES=file rotates a key)
	$(require-signing-key)
	@$(MAKE) --no-print-directory release-program
	@image/release/new-key "$(IMAGE_SIGNING_KEY)" "$(REPLACES)"

release-renew: ## Sign the indexes in RELEASE_DIR again before they expire
	$(require-signing-key)
	@$(MAKE) --no-print-directory release-program
	@image/release/renew

# The program that all tests use; IMAGE_DEBUG= on the command line takes that of a release.
image-test: export IMAGE_DEBUG := 1
image-test: image test-packages ## Boot the appliance in virtual machines: wizard, updates, power cuts, clusters (SCENARIOS="short updates")
	@tests/tools/image-test $(SCENARIOS)

docs: ## The manual as HTML, in the cache folder
	@tests/tools/docs

clean: ## Remove what was built, and the data folder of `make run`
	rm -rf node/web/dist node/web/node_modules "$(CARGO_TARGET_DIR)"
	[ ! -e "$(DATA)/node.toml" ] || rm -rf "$(DATA)"
