# `make help` lists the targets. `verify` changes no files, and `fix` does.
# The gate, .ci/run, calls the same targets, but it lints while it compiles.
SHELL := /bin/bash
CARGO ?= cargo

.PHONY: help dev build book dist audit licences lint-scripts verify check fix test-needs test test-skipped test-slow
.PHONY: test-models test-clusters test-storage shake deploy-check test-deploy test-containers test-programs
.PHONY: suite-programs bench-programs gate-programs gate-needs gate-pytest test-gate test-boot lint-console
.PHONY: test-console screenshot test-stores lint-java test-ftp test-uploads test-accounts test-clients test-shares
.PHONY: bench-stores ssh-audit suites join-million import-million bench jepsen jepsen-smoke test-long soak mutants sim
.PHONY: test-firefox test-keycloak sim-program sim-gate sim-replay sim-mutants test-jobs test-procedures
.PHONY: gate-clusters check-clusters check-needs test-sftpgo test-upgrades

# `help` shows these targets first. Each other one with a `##` text stands under the `##@` heading above it.
MAIN_TARGETS = dev test verify check fix book audit dist
help:
	@{ for target in $(MAIN_TARGETS); do grep "^$$target:.*##" $(MAKEFILE_LIST); done; \
	  grep -E '^(##@|[a-z-]+:.*##)' $(MAKEFILE_LIST) | grep -v $(MAIN_TARGETS:%=-e ^%:); } | \
	  sed -E 's/^##@ (.*)/\n\1:/; s/^([a-z-]+):.*## /  \1\t/' | expand -t 20

##@ Builds and lints

# Uses a debug build, because a release build takes twice as long. With `--workspace --examples`, the libraries get the
# features that the tests need, so `make test` reuses them.
DEV_BUILD = $(CARGO) build --locked --workspace --examples --bin flotilla
dev:             ## build, then run three nodes on loopback with a demo user (ends with Ctrl-C)
	$(DEV_BUILD)
	@$$($(CARGO) metadata --format-version 1 --no-deps | sed -E 's/.*"target_directory":"([^"]*)".*/\1/')/debug/flotilla dev --portal $(ARGS)

# The build information that a release binary reports at /version. Using the commit's date keeps builds reproducible.
build bench jepsen soak join-million: export FLOTILLA_COMMIT = $(shell git rev-parse --short HEAD 2>/dev/null)
build bench jepsen soak join-million: export FLOTILLA_BUILD_DATE = $(shell git log -1 --format=%cs 2>/dev/null)

build:           ## the release binary
	$(CARGO) build --release --locked -p flotilla

book:            ## the manual as HTML, with the reference of commands, in target/book
	$(DEV_BUILD)
	deploy/release/book.sh $(TARGET)/debug/flotilla target/book
	@echo "open target/book/index.html"

dist: build      ## a release in target/dist: the package, a tar file, the book and checksums
	rm -rf target/dist
	deploy/release/build.sh $(TARGET)/release/flotilla target/dist

# Only `--all-features` shows the published russh: see node/russh/Cargo.toml.
DENY = .ci/tool cargo-deny 0.19.0 --locked --all-features --log-level error check
audit:           ## check the libraries for security advisories, licences, bans and sources (needs the network)
	$(DENY) $(ARGS)

licences:
	$(DENY) licenses bans sources

lint-scripts:    ## the part of `verify` for Python and shell files
	.ci/lint-scripts $(TARGET)/tmp/python-lint

verify: lint-scripts licences ## check formatting, lints, types and licences; changes no files
	$(CARGO) fmt --all --check
	$(CARGO) clippy --workspace --all-targets --locked --quiet -- -D warnings
	$(CARGO) clippy --workspace --features flotilla-raft/simulation --test sim --locked --quiet -- -D warnings

check:           ## before a merge: the gate and all other suites, on the last commit; reuses earlier passes (root on Debian)
	.ci/run --committed --full

fix:             ## apply automatic formatting and lint fixes
	$(CARGO) fmt --all
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged

##@ Rust tests and the gate

# Each entry is a program or a file, and the Debian package that provides it.
TEST_NEEDS = sftp:openssh-client ssh-keygen:openssh-client sshpass:sshpass /usr/sbin/sshd:openssh-server lftp:lftp \
  /usr/share/java/jsch.jar:libjsch-java sshfs:sshfs fusermount3:fuse3 psftp:putty-tools curl:curl php:php-cli \
  /usr/share/php/phpseclib3/autoload.php:php-phpseclib3 haproxy:haproxy /usr/sbin/nginx:nginx-light wget:wget \
  unzip:unzip faketime:faketime /usr/sbin/slapd:slapd ldapadd:ldap-utils /usr/share/zoneinfo/Europe:tzdata \
  memcached:memcached /usr/lib/openssh/sftp-server:openssh-sftp-server strace:strace shellcheck:shellcheck \
  checkstyle:checkstyle logrotate:logrotate ip:iproute2 nft:nftables '/usr/lib/postgresql/*/bin/initdb:postgresql' \
  /usr/sbin/mariadbd:mariadb-server-core mariadb:mariadb-client-core /sbin/mkfs.ext4:e2fsprogs openssl:openssl
# The tests themselves install their Python packages from PyPI into the target folder.
test-needs:      ## install the other suites' clients, servers and tools, through sudo if needed; TEST_NEEDS lists most of them
	@need=(); for pair in $(TEST_NEEDS); do \
	  tool=$${pair%%:*}; command -v $$tool >/dev/null || [ -e $$tool ] || need+=($${pair##*:}); done; \
	ruby -rnet/sftp -red25519 -rbcrypt_pbkdf -e '' 2>/dev/null || need+=(ruby-net-sftp ruby-ed25519 ruby-bcrypt-pbkdf); \
	/usr/bin/python3 -c 'import ensurepip, venv' 2>/dev/null || need+=(python3-venv); \
	if [ $${#need[@]} -gt 0 ]; then echo "installing for the tests: $${need[*]}"; \
	  sudo=; [ "$$(id -u)" = 0 ] || sudo=sudo; $$sudo apt-get update -qq && $$sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq "$${need[@]}" >/dev/null; \
	else echo "what the tests need is here"; fi
	@.ci/nextest --version >/dev/null

NEXTEST = .ci/nextest run --workspace --locked --cargo-quiet
# What `make test` leaves to `make test-slow`: exhaustive searches, repetitions, clusters that wait for timeouts, and
# ciphers and hashes that need the optimised profile.
SLOW = (package(flotilla-jepsen) & kind(test) & not test(/^(checkers|clients|demonstration|first_hour|manual|sessions)::/)) \
  | (package(flotilla-raft) & kind(test) & not test(/^store::/)) \
  | (package(flotilla-session) & test(/^scans_nodes::/)) \
  | (package(flotilla-model) & test(/^(bounds|escrow|groups::updates|random_run)::/)) \
  | test(=transfer::sixty_four_mebibytes_pass_with_every_cipher) \
  | test(=stored::what_is_verified_lets_the_password_in_and_not_the_hash) \
  | (package(flotilla-check) & not test(=escrow::every_variant_is_caught))
# `make test-slow` leaves the largest searches to `make test-long`.
LARGE_MODELS = package(flotilla-check) & ( \
  test(/^credits::(every_variant_is_caught|links_that_are_seen_late)/) \
  | test(/^escrow::(of_two_that_do_not_fit|of_three_of_which|waits_that_end|an_upload_that_is_refused|a_write_while_an_ask)/) \
  | test(/^lease::renewals_under_two_and_three_leaders/))
# It also leaves the power failures on the second log store, and the generators of OpenAPI clients.
LONG_TESTS = test(/^(power::enumerate::no_cut_at_any_point_of_a_short_life_on_redb|openapi::clients_that_generators_make)/)
# `make test` reuses the build of `make dev`. The other suites need the optimised profile `test`, so the gate sets that.
TEST_PROFILE ?= dev
CLIENTS = $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/flotilla-clients
TEST_REPORT = target/nextest/quick/report.xml
test:            ## every crate's quick tests, and the main job with real clients; needs no root, and ends with what it skipped
	@.ci/clients "$(CLIENTS)"
	@.ci/nextest --version >/dev/null
	$(CARGO) test --workspace --locked --profile $(TEST_PROFILE) --no-run
	@rm -rf target/test-reports $(TEST_REPORT)
	@PATH="$$PATH:$(CLIENTS)/bin" FLOTILLA_MAY_SKIP=1 \
	  $(NEXTEST) --cargo-profile $(TEST_PROFILE) --profile quick --status-level pass --filterset 'not ($(SLOW))'; passed=$$?; \
	  echo 'The summary counts the tests of `make test-slow` as skipped. TESTING.md lists the other suites.'; \
	  .ci/flaky; .ci/skipped $(TEST_REPORT) && exit $$passed

test-skipped:    ## the tests that the last `make test` has skipped; run it as root, because no skip is allowed
	@tests=$$(.ci/skipped --filterset $(TEST_REPORT)) && \
	  $(NEXTEST) --cargo-profile $(TEST_PROFILE) --profile quick --status-level pass --no-tests pass --filterset "$$tests"
	@FLOTILLA_NO_SKIPS=1 .ci/skipped $(TEST_REPORT)

# The model checks are CPU-bound, so they run at low priority while the other tests wait.
test-slow: test-needs test-programs ## the other Rust tests: the models, the storage on simulated shares, and clusters with kills, partitions and databases
	@nice -n 19 $(MAKE) --silent test-models & \
	  $(MAKE) --silent --keep-going test-clusters test-storage; others=$$?; \
	  $(NEXTEST) --profile without-root || others=1; \
	  wait $$!; models=$$?; .ci/flaky; [ $$models = 0 ] && exit $$others

test-models:
	@$(NEXTEST) --profile models --show-progress none --filterset '($(SLOW)) & not ($(LARGE_MODELS))'
	@.ci/skipped target/nextest/models/report.xml

# The slow tests that guard sessions, quotas, access and stored bytes. `.ci/run` leaves the others to `make check`.
GUARDS = (package(flotilla-jepsen) & test(/^(clocks|evasion|faults|freeze|quota|revocation|slots)::/)) \
  | (package(flotilla-session) & test(/^scans_nodes::/)) \
  | test(=stored::what_is_verified_lets_the_password_in_and_not_the_hash)
test-clusters: PART = all()
gate-clusters: PART = $(GUARDS)
check-clusters: PART = not ($(GUARDS))
test-clusters gate-clusters check-clusters:
	@$(NEXTEST) --profile others --filterset '($(SLOW)) & not $(LONG_TESTS) & ($(PART))' $(ARGS)
	@.ci/skipped target/nextest/others/report.xml

test-storage:
	@$(NEXTEST) --profile shares
	@.ci/skipped target/nextest/shares/report.xml

TESTS ?= kind(test) & package(/^flotilla-(jepsen|raft|ssh|api|session)$$/)
ROUNDS ?= 1
shake: test-needs test-programs ## tests with random delays in their threads, to find races: TESTS='test(slots::)' ROUNDS=n
	jepsen/scripts/shake.sh $(TARGET) $(NEXTEST) --retries 0 --stress-count $(ROUNDS) --filterset '$(TESTS)'

test-programs:
	$(CARGO) test --workspace --locked --no-run

# The part of `test-programs` that the suites outside Rust need. `--examples` gives the libraries the tests' features.
suite-programs:
	$(CARGO) build --workspace --locked --profile test --examples --bins

# The gate lints what it compiles, so `make check` compiles the benchmarks too.
bench-programs:
	$(CARGO) test --workspace --locked --no-run --bench '*'

gate-programs:
	$(CARGO) build --workspace --locked --profile test --bins --examples --tests --timings

# The gate's suites run side by side, so they must find their tools installed.
gate-needs:
	jepsen/pytest.sh install $(TARGET)/tmp

check-needs:
	set -e; . jepsen/support/tools.sh $(TARGET)/tmp; install_azurite; install_swift; install_tahoe
	deploy/boot.sh install

gate-pytest:
	jepsen/pytest.sh "$(SUITES)" $(TARGET)/debug/flotilla $(TARGET)/tmp \
	  -m 'not long$(if $(MARKS), and $(MARKS))' --numprocesses 2 --dist loadfile $(ARGS)

test-gate:       ## the gate's own scripts, and the inputs that .ci/suites lists (needs root and Node 26)
	set -e; . jepsen/support/tools.sh $(TARGET)/tmp; venv pytest; "$$TOOLS/pytest/bin/pytest" --quiet -p no:cacheprovider --timeout 120 .ci/gate

##@ Packages and deployment

deploy-check:    ## check everything under deploy/ with the installed tools (see deploy/check.sh install)
	deploy/check.sh

test-deploy: test-needs test-programs ## the checks of deploy/ that need no release binary, with their linters
	.ci/test-lint-scripts $(TARGET)/tmp/python-lint
	PROGRAM=$(TARGET)/debug/flotilla deploy/check.sh gate

test-containers: test-programs ## the image and the Compose file under Podman, without a registry (root on Debian)
	deploy/containers/run.sh $(TARGET)/debug/flotilla $(TARGET)/tmp $(ARGS)

test-boot: test-programs ## the package under systemd on three small machines, which lose their storage and power (root on Debian; some 90 s)
	deploy/boot.sh install
	.ci/twice boot deploy/boot.sh $(TARGET)/debug/flotilla

# The upgrade begins with this commit, which is release 0.5.0. RELEASED_BIN names a program that is already built.
RELEASED = ddac047a
test-procedures: test-needs test-programs ## the manual's steps for growing, replacing a node, a restore and an upgrade, under systemd (root on Debian; 4 minutes)
	set -e; released=$${RELEASED_BIN:-$$(jepsen/scripts/build-release.sh $(RELEASED) $(TARGET))}; \
	  RELEASED_BIN=$$(realpath -e "$$released") jepsen/pytest.sh procedures $(TARGET)/debug/flotilla $(TARGET)/tmp $(ARGS)

test-kubernetes: test-needs test-programs ## the chart and its manual under real kubelets, with an upgrade (root on Debian, cgroups v1; 20 minutes)
	set -e; released=$${RELEASED_BIN:-$$(jepsen/scripts/build-release.sh $(RELEASED) $(TARGET))}; \
	  RELEASED=$(RELEASED) RELEASED_BIN=$$(realpath -e "$$released") jepsen/pytest.sh kubernetes $(TARGET)/debug/flotilla $(TARGET)/tmp $(ARGS)

##@ The console and the portal in a browser

BROWSER_TESTS = api/console/browser
lint-console:
	$(BROWSER_TESTS)/install.sh
	npm --prefix $(BROWSER_TESTS) run --silent verify

test-console: lint-console test-programs ## the web console in Chromium, after its script's lints and types (needs Node 26; some 5 minutes)
	@rm -rf target/test-reports/console
	FLOTILLA=$(TARGET)/debug/flotilla .ci/twice console sh -c 'npm --prefix $(BROWSER_TESTS) test --silent >&2'

test-firefox: test-programs ## the portal's uploads in Debian's Firefox (needs Node 26)
	BROWSER=firefox $(BROWSER_TESTS)/install.sh
	BROWSER=firefox FLOTILLA=$(TARGET)/debug/flotilla node --test --test-reporter=spec $(BROWSER_TESTS)/portal-uploads.test.js

test-keycloak: test-programs ## sign-on in Chromium through Keycloak, which it gets from Maven (needs Node 26 and Java 25)
	$(BROWSER_TESTS)/install.sh
	set -e; . jepsen/support/tools.sh $(TARGET)/tmp; install_keycloak; \
	  KEYCLOAK=$$TOOLS/keycloak FLOTILLA=$(TARGET)/debug/flotilla node --test --test-reporter=spec $(BROWSER_TESTS)/sign-on.test.js

screenshot: test-programs ## write docs/console.png after MINUTES=15 of traffic, and docs/portal.png
	$(BROWSER_TESTS)/install.sh
	FLOTILLA=$(TARGET)/debug/flotilla node $(BROWSER_TESTS)/screenshot.js $(MINUTES)
	FLOTILLA=$(TARGET)/debug/flotilla node $(BROWSER_TESTS)/portal-screenshot.js

##@ Real nodes with other clients and servers

test-stores: test-needs test-programs ## nodes on SeaweedFS, MinIO, Ceph, Azurite, Swift and Tahoe-LAFS, with faults (needs micromamba, apt-get and Node 26; KEYSTONE=1 adds Keystone)
	jepsen/pytest.sh stores $(TARGET)/debug/flotilla $(TARGET)/tmp $(ARGS)

lint-java:
	.ci/lint-java $(TARGET)/tmp/python-lint jepsen/ftp/CommonsNet.java jepsen/clients/JschAppend.java

test-ftp: test-needs lint-java test-programs ## FTP and FTPS with curl, lftp and ftplib (a minute)
	jepsen/pytest.sh ftp $(TARGET)/debug/flotilla $(TARGET)/tmp --numprocesses 2 --dist loadfile $(ARGS)

test-uploads: test-needs test-programs ## seeded sequences of uploads, interruptions and kills, compared with OpenSSH and vsftpd (under two minutes)
	jepsen/pytest.sh uploads $(TARGET)/debug/flotilla $(TARGET)/tmp $(ARGS)

test-jobs: test-needs test-programs ## partners' jobs with real programs and faults, checked by exit codes and files, beside sshd (two minutes)
	jepsen/pytest.sh jobs $(TARGET)/debug/flotilla $(TARGET)/tmp -m 'not long' --numprocesses 2 --dist worksteal $(ARGS)

test-upgrades: test-needs test-programs ## this program on the data and the backup of each release (root; two minutes)
	jepsen/pytest.sh upgrades $(TARGET)/debug/flotilla $(TARGET)/tmp $(ARGS)

SUITES ?= accounts automations folders imports logins portal rules
test-accounts: test-needs test-programs ## users, automations, folders, imports, logins, the portal and rules, with real clients and servers (SUITES=portal: one of them)
	jepsen/pytest.sh "$(SUITES)" $(TARGET)/debug/flotilla $(TARGET)/tmp --numprocesses 2 --dist loadfile $(ARGS)

# SFTPGO_BIN must lie beside SFTPGo's folder `templates`. The tests run in other folders, so they get its full path.
test-sftpgo: ## the comparisons with the real SFTPGo at SFTPGO_BIN; a skip is a failure
	@[ -f "$$SFTPGO_BIN" ] || { echo "SFTPGO_BIN must name the program of SFTPGo 2.7.5: see docs/releasing.md" >&2; exit 1; }
	$(MAKE) test-needs test-programs
	set -e; SFTPGO_BIN=$$(realpath "$$SFTPGO_BIN"); export FLOTILLA_NO_SKIPS=1; \
	  jepsen/pytest.sh "$(SUITES)" $(TARGET)/debug/flotilla $(TARGET)/tmp -m sftpgo; \
	  jepsen/pytest.sh stores $(TARGET)/debug/flotilla $(TARGET)/tmp -m sftpgo --capture no bench_requests.py

test-clients: test-needs test-programs ## SSH clients at their defaults on an untidy machine (root; 3 minutes)
	jepsen/pytest.sh checker $(TARGET)/debug/flotilla $(TARGET)/tmp
	jepsen/pytest.sh clients $(TARGET)/debug/flotilla $(TARGET)/tmp $(ARGS)

test-shares: test-needs test-programs ## nodes on real NFS and SMB in virtual machines, with outages (root on Debian; KEEP=1 keeps the machines)
	jepsen/pytest.sh shares $(TARGET)/debug/flotilla $(TARGET)/tmp $(ARGS)

ssh-audit:       ## ssh-audit against a node: fails on anything beyond the accepted findings
	$(CARGO) build --locked -p flotilla
	jepsen/scripts/ssh-audit.sh

suites:          ## other projects' SFTP and FTP suites against a node (root on Debian, with Go 1.27 and Java 25; some minutes; ARGS=ftp)
	$(CARGO) build --release --locked -p flotilla
	TOOLS=$(TARGET)/tmp unshare --mount jepsen/scripts/suites.sh $(TARGET)/release/flotilla $(ARGS)

##@ Benchmarks

bench-stores: build ## benchmark S3, encryption and moves against their peers (20 minutes; 30 GiB of disk)
	jepsen/pytest.sh stores $(TARGET)/release/flotilla $(TARGET)/tmp --capture no --timeout 1800 bench.py bench_requests.py

join-million:    ## how long a machine takes to join a cluster with 1,000,000 users (some minutes; 4 GiB of memory)
	$(CARGO) build --release --locked -p flotilla
	jepsen/scripts/join-million.py $(TARGET)/release/flotilla $(USERS)

import-million:  ## 1,000,000 users from PostgreSQL into three nodes, searched, and out again (some minutes; 10 GiB of memory)
	$(CARGO) build --release --locked -p flotilla
	jepsen/scripts/import-million.sh $(TARGET)/release/flotilla $(USERS)

bench:           ## benchmark against other SFTP and FTPS servers in the same run (ARGS=compare: the table of jepsen/benchmarks.md; ARGS=--quick: a smoke test)
	$(CARGO) build --release --locked -p flotilla -p flotilla-jepsen
	TOOLS=$(abspath $(TARGET))/tmp $(TARGET)/release/bench --figures jepsen/benchmarks.md $(ARGS)
	$(if $(filter-out --quick,$(ARGS)),,$(CARGO) bench --locked -p flotilla-raft -p flotilla-model -p flotilla-vfs)

##@ Faults, long runs and the simulation

# Settings of `make jepsen` and `make soak`: workloads, faults, nodes, seconds and output folder. A fault that is listed
# twice is injected twice as often.
W ?= w1,w2,w3,w4,w5,w6,w10,w11
F ?= kill,fast-restart,kill-all,pause,pause-holder,rolling,transfer,drain,replace,resize,disk-full,power-cut,sync-error,slow-disk,flipped-bits,partition,clients-only,loss,resets,delay,corrupt,wall-clock,clock-rates,snapshots
N ?= 3
S ?= 120
SEED ?= 1
SOAK_NODES ?= 5
# A soak with fewer than 50 pauses of a slot holder, over all runs, is inconclusive.
SOAK_F ?= $(F),pause-holder,pause-holder,pause-holder
# Soak runs use these faults in turn, and every third run uses none. Each changes the storage or the snapshot frequency
# for a whole run.
IN_TURN ?= behind,storage-power-cut
SEEDS ?= 5
STARTED := $(shell date +%Y%m%d-%H%M%S)
OUT ?= /tmp/flotilla-jepsen-$(STARTED)
TARGET = $(shell $(CARGO) metadata --format-version 1 --no-deps | sed -E 's/.*"target_directory":"([^"]*)".*/\1/')

jepsen:          ## one fault run: W=workloads F=faults N=nodes S=seconds OUT=folder
	$(CARGO) build --release --locked -p flotilla -p flotilla-jepsen
	$(TARGET)/release/flotilla-jepsen run -w $(W) -f $(F) -n $(N) -s $(S) -o $(OUT) $(ARGS)

# Reuses the build of `make test-programs`. Only an inconclusive run is repeated.
jepsen-smoke: test-programs ## the gate's fault run of some two minutes: three nodes, kill, pause, partition, fast restart
	.ci/twice jepsen-smoke jepsen/scripts/smoke.sh $(TARGET)/debug/flotilla-jepsen $(OUT) --seed $(SEED) $(ARGS)

# Run test-long before a release, or after changes to sessions, quotas, storage or consensus. It tries new seeds,
# whereas the gate uses fixed ones. TESTING.md lists what it adds.
LONG ?= 600
NEW_SEED := $(shell date +%s)
test-long:       ## the long tests with a new seed (or NEW_SEED=n); the simulation and a fault run take LONG seconds each
	@echo "to repeat: make test-long NEW_SEED=$(NEW_SEED)"
	FLOTILLA_SEED=$(NEW_SEED) PROPTEST_RNG_SEED=$(NEW_SEED) $(NEXTEST) --filterset 'test(/^(codec|kills|lease::tracker::skew)::/)'
	FLOTILLA_ROUNDS=20 FLOTILLA_UPLOAD_MIB=1024 FLOTILLA_SEEDS=200 FLOTILLA_CRASH_TRACES=2 \
	  $(NEXTEST) --filterset 'test(/^(quota::|shortage::|power::enumerate::|clients::paramiko_puts)/) | $(LONG_TESTS)'
	$(NEXTEST) --profile models --filterset '$(LARGE_MODELS)'
	FLOTILLA_SEED=$(NEW_SEED) $(MAKE) test-stores test-accounts ARGS="-m long"
	FLOTILLA_SEED=$(NEW_SEED) FLOTILLA_SEEDS=500 $(MAKE) test-uploads test-jobs ARGS="-m ''"
	$(MAKE) test-procedures test-kubernetes ARGS=
	$(MAKE) test-firefox test-keycloak
	$(SIM) soak $(LONG) $(NEW_SEED)
	$(TARGET)/debug/flotilla-jepsen run -w $(W) -f $(F) -n $(N) -s $(LONG) --seed $(NEW_SEED) -o $(OUT) $(ARGS)

soak:            ## HOURS=n: repeated runs on five nodes, with all faults and workloads
	$(CARGO) build --release --locked -p flotilla -p flotilla-jepsen
	$(TARGET)/release/flotilla-jepsen soak --hours $(HOURS) --out $(OUT) --first-seed $(SEED) $(if $(IN_TURN),--in-turn $(IN_TURN)) \
	  --results $(OUT)/summary.md -- -w $(W) -f $(SOAK_F) -n $(SOAK_NODES) -s 300

mutants:         ## builds with planted bugs; each must be caught by its workload
	$(CARGO) build --locked -p flotilla-jepsen
	$(CARGO) build --locked -p flotilla --features planted-bugs --target-dir $(TARGET)/planted
	$(TARGET)/debug/flotilla-jepsen selftest --binary $(TARGET)/planted/debug/flotilla --seeds $(SEEDS) --out $(OUT)
	$(CARGO) test --locked -p flotilla-session --features planted-bugs --target-dir $(TARGET)/planted --test it planted

# Uses the whole workspace's features, to reuse the dependencies that `make test-programs` built.
SECONDS ?= 60
SIM_TEST = CARGO_PROFILE_DEV_OPT_LEVEL=1 $(CARGO) test --workspace --quiet --locked --features flotilla-raft/simulation --test sim
SIM = $(SIM_TEST) --features flotilla-raft/planted-bugs --

sim:             ## SECONDS=n SEED=first: the seeded simulation, seed after seed until one fails
	$(SIM) soak $(SECONDS) $(SEED)

# The gate plants no bug. Without that feature it also reuses the model's build, which takes minutes.
sim-program:
	$(SIM_TEST) --no-run

sim-gate:        ## the simulation's part of `make check`: a determinism check, then 40 fixed seeds
	$(SIM_TEST) -- gate

sim-replay:      ## SEED=n: one run with its trace
	$(SIM) replay $(SEED)

sim-mutants:     ## RUNS=n: three of five searches must find each planted bug below the sessions
	$(SIM) score $(RUNS)
