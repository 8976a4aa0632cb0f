# All commands for developers. Each first checks Python, installs the system packages that it uses,
# and creates the virtual environment from the locked versions.

VENV := .venv
# The first Python that is new enough. Without one, packages.sh says what to do.
ifndef PYTHON
PYTHON := $(shell for python in python3.15 python3 $(realpath $(VENV)/bin/python); do \
	$$python -c "import sys; sys.exit(sys.version_info < (3, 15))" 2>/dev/null && echo $$python && exit; done; echo python3)
endif
PACKAGES := PYTHON=$(PYTHON) sh tests/support/packages.sh
BIN := $(VENV)/bin
STAMP := $(VENV)/.python
BYTECODE := $(VENV)/.bytecode
# Tests mostly wait for servers, so seven processes keep two processors busy. Each takes the next test
# when it is free, and the longest tests, which come first, go to different processes.
PYTEST := $(BIN)/python -m pytest -n 7 --dist loadgroup
# The unit tests that must cover the core's branches. What operators are told of their commands, and what the
# status shows, is decided there, too.
CORE := tests/unit/decide tests/unit/model tests/unit/guard tests/unit/operate/test_requests.py \
	tests/unit/operate/test_from_vault.py tests/unit/operate/test_approve_restarts.py \
	tests/unit/report/status tests/unit/report/terminal tests/unit/report/test_hand_made.py
# What a plain `pytest` selects. An option -m replaces the one in pyproject.toml, so it repeats this.
SHORT := not acceptance and not engines and not delivery and not backends
# The tests of `make test` that need no server. tests/selections.py sets the marks.
EVERYDAY := $(SHORT) and not servers and not simulation and not weekly
# SHARE=3/7 runs the third of seven shares of test-simulations, test-servers or test-delivery.
SHARE ?=
IN_SHARE := $(addprefix --share=,$(SHARE))

# Let Python write bytecode even if the caller forbids it: hundreds of processes import the same modules.
export PYTHONDONTWRITEBYTECODE :=

.DEFAULT_GOAL := help
.PHONY: help setup types-cache demo demo-in-docker playground quick quick-tests skip-notice test main-features rule-tests other-tests test-simulations test-servers test-weekly times lint types types-macos contracts test-delivery recipe-tools test-backends acceptance long-servers long-models days mutants test-guard test-vault test-engines test-machines chaos bench docs docs-picture docs-site lock image-and-tools image install may-install tag-is-version release clean

# Prints a title, and then the description of each of some targets.
group = printf '\n%s\n' '$(1)'; for target in $(2); do \
	printf '  %-18s' $$target; sed -n "s/^$$target:.*\#\# //p" Makefile; done

help:
	@$(call group,Every day,quick test docs)
	@$(call group,Try the bridge,demo demo-in-docker playground)
	@$(call group,One check at a time,lint types types-macos contracts)
	@$(call group,Further tests of each commit,test-simulations test-servers test-delivery test-guard test-vault)
	@$(call group,Long tests and measurements,test-weekly test-backends test-engines test-machines long-servers long-models days mutants times acceptance chaos bench)
	@$(call group,Build and release,image install release docs-site docs-picture)
	@$(call group,This clone,setup lock clean)

# `needs-LIST` is the virtual environment, and the system packages that packages.sh lists under that name.
needs-%:
	@$(PACKAGES) $*
	@$(MAKE) --silent $(STAMP)

$(STAMP): requirements/dev.txt pyproject.toml
	@$(PACKAGES) python
	@echo "Creating the virtual environment $(VENV) ..."
	@$(PYTHON) -m venv --clear $(VENV)
	@echo "Downloading and installing $$(grep -c == requirements/dev.txt) Python packages there ..."
	@$(BIN)/python -m pip install --quiet --disable-pip-version-check --no-compile --require-hashes --no-deps -r requirements/dev.txt
	@echo "Installing the bridge there ..."
	@$(BIN)/python -m pip install --quiet --disable-pip-version-check --no-deps --no-build-isolation -e .
	@touch $@

setup: needs-test ## Install what `make test` needs: the virtual environment and, as root on Debian or Ubuntu, system packages
	@$(MAKE) --silent --jobs=2 $(BYTECODE) types-cache

# The first check of the types reads all libraries. Its errors are left for `make types` to report.
types-cache: $(STAMP)
	@echo "Filling mypy's cache ..."
	@$(BIN)/mypy >/dev/null || true

# Otherwise the processes of the first `make test` would all compile the same modules at once.
# A module that cannot be imported is left for the tests to report.
$(BYTECODE): $(STAMP)
	@echo "Compiling the bridge and its tests ..."
	@$(BIN)/python -m compileall -qq bridge || true
	@$(BIN)/python -m pytest --collect-only --ignore tests/model --ignore tests/contract >/dev/null || true
	@touch $@

demo: ## Watch a rotation, a rollback, and a database user replaced under logins; about two minutes
playground: ## Open a shell on the demo's servers, for the tutorial; `exit` removes them
demo playground:
	@sh demo/requirements.sh
	@$(MAKE) --silent needs-$@
	@$(BIN)/python -m demo $(if $(filter playground,$@),--shell)

demo-in-docker: ## Watch the demo in one throw-away privileged container; needs only Docker
	@sh demo/in_docker.sh

quick: $(STAMP) ## Run linters, type checks and the fast unit tests; about a minute
	@$(MAKE) --no-print-directory --jobs=3 types quick-tests lint contracts

# Without the tests that run Docker's command line, this needs no system package.
quick-tests: $(STAMP)
	$(BIN)/python -m pytest -q -n auto tests/unit --ignore tests/unit/config/test_docker_context.py -m "$(EVERYDAY)"

skip-notice:
	@why=$$(sh tests/support/engine_probe.sh) || [ -n "$$BRIDGE_TEST_DOCKER_HOST" ] || printf '%s\n' \
		"The tests on a real swarm, which cover most main features, will be skipped: $$why." \
		"Linters, types and unit tests still run. For the rest, run this as root on Linux."

test: skip-notice needs-test ## Run that, the other fast tests, and each main feature once on real servers; about two minutes
	@$(MAKE) --no-print-directory --jobs=2 $(BYTECODE) lint contracts
	@$(MAKE) --no-print-directory --jobs=4 main-features rule-tests other-tests types
	@echo "All parts of make test have passed."

# Each process collects all tests that it is given, so these three get only their own files.
# Each process of the first also starts its own servers.
main-features: needs-test
	$(PYTEST) -n 6 -q --randomly-dont-reorganize -m main_feature $$($(BIN)/python -m tests.selections)

# These never wait, so they take the processor time that the servers leave. Their cases are so short that
# pytest-xdist would cost more than it saves.
RULES := tests/house tests/unit/decide
rule-tests: needs-test
	nice $(BIN)/python -m pytest -q -m "$(EVERYDAY)" $(RULES)

other-tests: needs-test
	nice $(BIN)/python -m pytest -q -m "$(EVERYDAY)" $(WITHOUT_SERVERS) $(addprefix --ignore ,$(RULES))

WITHOUT_SERVERS := $(addprefix --ignore ,tests/integration tests/contract tests/model)
# These check the source and the documents as a linter does, so they stay in `make test` whatever they take.
LINTERS = $(shell grep -l 'modules()' tests/house/test_*.py) tests/house/test_prose.py tests/house/test_version.py \
	tests/docs/test_generated.py
TESTS ?=
times: needs-test ## Measure the tests without servers, or the files and folders in TESTS, and record the slow ones in tests/slow.txt
	$(BIN)/python -m pytest -p tests.times -p no:randomly -qq -rfE -n auto --dist loadfile -m "$(SHORT) and not servers" \
		-p no:unraisableexception $(WITHOUT_SERVERS) $(addprefix --ignore ,$(LINTERS)) $(TESTS)

SIMULATIONS := $(PYTEST) -n auto --ignore tests/integration --ignore tests/contract -m "$(SHORT) and simulation and not weekly"
test-simulations: needs-test ## Run the slow tests without servers: invariants, ordinary days and unit tests; check the core's branch coverage
ifneq ($(SHARE),)
	$(SIMULATIONS) $(IN_SHARE)
else
	$(SIMULATIONS) $(addprefix --ignore ,$(CORE))
	@$(BIN)/coverage erase
	$(BIN)/coverage run -m pytest -n auto --dist worksteal $(CORE) -m "$(SHORT) and not weekly"
	@$(BIN)/coverage combine --quiet
	@$(BIN)/python -m tests.house.branches
endif

test-servers: needs-clocks ## Run further tests of the bridge and its commands on real servers
	$(PYTEST) $(IN_SHARE) --ignore tests/unit --ignore tests/model --ignore tests/days -m "$(SHORT) and servers and not main_feature and not weekly"

test-weekly: needs-delivery recipe-tools ## Run the further cases in tests/weekly.txt, which CI leaves to its weekly run
	$(PYTEST) -m "weekly and $(SHORT) and not simulation"
	$(PYTEST) -m "weekly and delivery and not acceptance"
	$(PYTEST) -n auto -m "weekly and $(SHORT) and simulation"

lint: $(STAMP) ## Run the linters for code and documents
	$(BIN)/ruff check
	$(BIN)/ruff format --check
	$(BIN)/python -m tests.house.prose  # links between the documents

types: $(STAMP) ## Check the types
	$(BIN)/mypy

types-macos: $(STAMP) ## Check that the code uses nothing unguarded that only Linux has
	$(BIN)/mypy --platform darwin --cache-dir .mypy_cache/darwin

contracts: $(STAMP) ## Check which layer imports which
	$(BIN)/lint-imports

test-delivery: needs-delivery recipe-tools ## Run the commands of the documents, the image and its stack, the status page, evidence, other ways to run, longer scenarios
	$(PYTEST) $(IN_SHARE) -m "delivery and not acceptance and not main_feature and not weekly"

ON_GUARD ?= tests/integration/test_rotation.py \
	tests/integration/test_failure.py::test_failed_takeover_rolls_back_to_the_hand_made_secret \
	tests/integration/test_aliases.py::test_a_hand_made_secret_is_replaced_only_after_adopt \
	tests/integration/test_several_files.py::test_files_of_a_secret_roll_fail_and_are_pruned_together
test-guard: needs-servers ## Run a few rotations behind the guard, where any refusal is a failure
	BRIDGE_TEST_GUARD=1 $(PYTEST) -n 4 $(ON_GUARD)

MOTO := build/moto
$(MOTO)/.installed: requirements/moto.txt | $(STAMP)
	@echo "Installing moto, a mock of AWS, in $(MOTO) ..."
	@$(PYTHON) -m venv $(MOTO)
	@$(MOTO)/bin/python -m pip install --quiet --disable-pip-version-check --require-hashes --no-deps -r $<
	@touch $@

MYSQL := build/mysql/bin/mysqld
$(MYSQL):
	@echo "Downloading MySQL ..."
	@micromamba create --quiet --yes --prefix $(CURDIR)/build/mysql --channel conda-forge mysql-server mysql-client >/dev/null

# For the tests of an upgrade.
OLDER_MYSQL := build/mysql-8.0/bin/mysqld build/mysql-8.4/bin/mysqld
$(OLDER_MYSQL): build/mysql-%/bin/mysqld:
	@echo "Downloading MySQL $* ..."
	@micromamba create --quiet --yes --prefix $(CURDIR)/build/mysql-$* --channel conda-forge mysql-server=$* mysql-client=$* >/dev/null

# conda-forge lacks MongoDB's shell, which its makers publish on npm.
MONGOSH := build/mongodb/bin/mongosh
$(MONGOSH):
	@echo "Downloading MongoDB, its tools and its shell ..."
	@micromamba create --quiet --yes --prefix $(CURDIR)/build/mongodb --channel conda-forge mongodb mongo-tools nodejs=26 >/dev/null
	@PATH="$(CURDIR)/$(@D):$$PATH" npm install --silent --global --prefix $(CURDIR)/build/mongodb --ignore-scripts --omit=optional mongosh@2.14.4

# Without micromamba their tests are skipped, or fail with CI=true.
DATABASES := $(if $(shell command -v micromamba),$(MYSQL) $(OLDER_MYSQL) $(MONGOSH))

# On both servers: only HashiCorp Vault has MongoDB's plugin and the LDAP and AWS engines built in.
test-backends: needs-backends $(MOTO)/.installed $(DATABASES) ## Rotate under load on PostgreSQL, MariaDB, MySQL, MongoDB, Redis, RabbitMQ, OpenLDAP, nginx, Java and a mock of AWS, which it installs
	$(PYTEST) -m backends tests/backends tests/databases
	@$(MAKE) --no-print-directory test-vault ON_VAULT="-m backends tests/backends tests/databases"

acceptance: needs-acceptance recipe-tools $(DATABASES) ## Run all tests in their long form
	$(BIN)/python -m pytest -m alone
	$(PYTEST) -m "not alone" --timeout 1800

long-servers: needs-acceptance recipe-tools ## Run the tests marked `acceptance`, except the models
	$(BIN)/python -m pytest -m "acceptance and alone"
	$(PYTEST) -m "acceptance and not alone" --ignore tests/model --timeout 1800

long-models: $(STAMP) ## Run the models in their long form; BRIDGE_MODEL_SEED selects other examples
	$(PYTEST) -n auto -m acceptance tests/model --timeout 1800

# VAULT_VERSION: one that conda-forge has, such as 1.19.0; else its newest.
VAULT_VERSION :=
HASHICORP := $(if $(VAULT_VERSION),build/vault-$(VAULT_VERSION),.hashicorp)/bin/vault
$(HASHICORP):
	@command -v micromamba >/dev/null || { echo "Install micromamba, or name a server's program: BRIDGE_TEST_VAULT=..." >&2; exit 1; }
	@echo "Downloading HashiCorp Vault $(VAULT_VERSION) ..."
	@micromamba create --quiet --yes --prefix $(abspath $(@D)/..) --channel conda-forge vault$(addprefix ==,$(VAULT_VERSION)) >/dev/null

# What a test of docs/how-to/recipes.md needs. Without micromamba it is skipped, or fails with CI=true.
recipe-tools: $(MOTO)/.installed $(if $(shell command -v micromamba),$(HASHICORP))

ON_VAULT ?= tests/backends tests/contract tests/integration tests/cli
OWN_VAULT := $(if $(VAULT_VERSION),,$(BRIDGE_TEST_VAULT))
test-vault: export BRIDGE_TEST_VAULT := $(or $(OWN_VAULT),$(CURDIR)/$(HASHICORP))
test-vault: needs-clocks $(if $(OWN_VAULT),,$(HASHICORP)) ## Run the tests that need Vault on HashiCorp's own server: the newest, or VAULT_VERSION
	$$BRIDGE_TEST_VAULT version
	$(PYTEST) $(ON_VAULT)

test-engines: needs-engines ## Check rolls, aliases and image pins on the newest engines in Debian
	$(BIN)/python -m pytest -m "engines or not engines" tests/integration/test_fidelity.py
	$(BIN)/python -m pytest -m engines --ignore tests/integration/test_fidelity.py

test-machines: needs-machines ## Rotate through the routing mesh of two emulated machines, and pull their plugs; needs all processors
	$(BIN)/python -m tests.machines

SEED ?= 1
DURATION ?= 900
chaos: needs-servers ## Run DURATION seconds of faults, drawn from SEED, on three managers; judge the bridge from outside
	@$(BIN)/python -m tests.chaos --seed $(SEED) --duration $(DURATION)

COUNT ?= 1000
ROWS ?=
SAVE ?=
COMPARE ?=
days: $(STAMP) ## Play COUNT ordinary days, drawn from SEED, on fake servers; ROWS="wrong,deploys" plays those instead; SAVE=a.json saves the outcomes, and COMPARE="a.json b.json" compares two runs
	@$(BIN)/python -m tests.days --seed $(SEED) --count $(COUNT) $(if $(SAVE),--save $(SAVE)) $(if $(COMPARE),--compare $(COMPARE)) $(ROWS)

CHANGES ?= 40
ONLY ?=
# The planted switches would distort the instructions that test_growth.py counts.
ON_MUTANTS ?= tests/unit tests/days --ignore tests/unit/test_growth.py
mutants: $(STAMP) ## Draw CHANGES faults in the rules for rollouts from SEED, and say which ones `make test` catches without servers; ONLY="3 7" tries those again
	@$(BIN)/python -m tests.mutants --seed $(SEED) --count $(CHANGES) --only $(ONLY) -- \
		$(ON_MUTANTS) -m "$(EVERYDAY)"

PARTS ?=
# `make bench scale` would run all parts before it misses the target `scale`.
STRAY_PARTS := $(filter $(basename $(notdir $(wildcard tests/bench/*.py))),$(MAKECMDGOALS))
ifneq ($(STRAY_PARTS),)
$(error Name the parts in a variable: make bench PARTS="$(STRAY_PARTS)")
endif
bench: $(if $(filter -h --help,$(PARTS)),$(STAMP),needs-servers) ## Measure costs and failed logins; PARTS="scale rest" runs only those, and PARTS=--help lists all
	@$(BIN)/python -m tests.bench $(PARTS)

docs: $(STAMP) ## Generate the reference pages
	@$(BIN)/python docs/generate.py

docs-picture: needs-picture ## Take the picture of the status page again
	@$(BIN)/python -m docs.status_picture

SITE := build/site-tools
docs-site: ## Build the documents as a site, in build/site; broken links are errors
	@$(PACKAGES) python
	@echo "Installing MkDocs in $(SITE) ..."
	@$(PYTHON) -m venv $(SITE)
	@$(SITE)/bin/python -m pip install --quiet --disable-pip-version-check --require-hashes -r requirements/site.txt
	@NO_MKDOCS_2_WARNING=1 $(SITE)/bin/mkdocs build --strict --quiet
	@echo "Open build/site/index.html, or: $(PYTHON) -m http.server --directory build/site"

LOCK := $(BIN)/uv pip compile -q --universal --python-version 3.15 --generate-hashes --no-annotate --no-header --upgrade
lock: $(STAMP) ## Update the locked versions of all dependencies
	$(BIN)/python -m pip install --quiet uv
	$(LOCK) --extra mysql --extra postgresql --extra redis pyproject.toml -o requirements/run.txt
	$(LOCK) pyproject.toml --group dev -o requirements/dev.txt
	for group in image site moto django; do $(LOCK) --group pyproject.toml:$$group -o requirements/$$group.txt || exit; done
	echo hatchling | $(LOCK) - -o requirements/wheel.txt

# BASE: an image with CPython 3.15 or newer, by tag or digest. IMAGE: the name of the result.
VERSION := $(shell sed -n 's/^__version__ = "\(.*\)"/\1/p' bridge/__init__.py)
IMAGE ?= vault-swarm-bridge:$(VERSION)
BUILT := build/image
TOOLS := $(BUILT)/tools
image: image-and-tools ## Build the image; its base's digest and its bill of materials go to build/image
	@rm -rf $(TOOLS)

install: may-install image ## Build the image, and put its launcher `vault-bridge` into the PATH; as root on a swarm manager
	@sh image/install.sh $(IMAGE)

may-install:
	@sh image/install.sh --check

# TAG: the Git tag that is being released, if there is one.
TAG :=
release: tag-is-version image-and-tools ## Build the wheel, the source archive and the image with its bill of materials, in dist
	@sh image/release.sh $(IMAGE) $(VERSION) $(BUILT) $(TOOLS) dist
	@rm -rf $(TOOLS)

tag-is-version:
	@[ -z "$(TAG)" ] || [ "$(TAG)" = v$(VERSION) ] || \
		{ echo "The tag is $(TAG), but bridge/__init__.py has the version $(VERSION). Make them agree." >&2; exit 2; }

image-and-tools:
	@$(PACKAGES) python
	@rm -rf $(BUILT)
	@BASE="$(BASE)" WHEELS="$(WHEELS)" sh image/build.sh $(IMAGE) $(BUILD_OPTIONS)
	@mkdir -p $(BUILT)
	@docker image inspect --format '{{index .Config.Labels "org.opencontainers.image.base.name"}}' $(IMAGE) >$(BUILT)/base
	@echo "Installing the tools for the bill of materials in $(TOOLS) ..."
	@$(PYTHON) -m venv $(TOOLS)
	@$(TOOLS)/bin/python -m pip install --quiet --disable-pip-version-check --require-hashes --no-deps -r requirements/image.txt
	@sh image/sbom.sh $(IMAGE) $(BUILT) $(TOOLS)
	@echo "Built $(IMAGE). To build it again on the same base: make image BASE=$$(cat $(BUILT)/base)"

clean: ## Remove everything that these commands installed here
	rm -rf $(VENV) build dist .engines .hashicorp .mypy_cache .ruff_cache .pytest_cache .import_linter_cache .coverage*
