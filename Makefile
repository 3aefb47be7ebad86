# `make campaign` runs the main job, `make test` tests a change before its commit. Both first install what they need into .venv.
# Not 3.15 yet: orjson has no wheel for it where glibc is older than 2.39, as on Debian 12.
RELEASE := $(shell cat .python-version)
PYTHON ?= $(shell python$(RELEASE) -c '' 2>/dev/null && echo python$(RELEASE) || echo python3)
VENV   := .venv
BIN    := $(VENV)/bin
# The variables also reach the environment in which pip builds capsize; the second one is for pip 25.3 and later.
PIP    := PIP_CONSTRAINT=constraints.txt PIP_BUILD_CONSTRAINT=constraints.txt $(BIN)/python -m pip --quiet --disable-pip-version-check
ARGS   ?=
# The number of pytest's workers; tests/conftest.py says what auto is.
JOBS   ?= auto

# Where the README says that capsize runs. Each dependency must have a wheel there.
PLATFORMS := x86_64-manylinux_2_28 aarch64-manylinux_2_28 x86_64-apple-darwin aarch64-apple-darwin

COMMIT  ?= $(shell git rev-parse HEAD 2>/dev/null || echo none)
CORES   := $(shell getconf _NPROCESSORS_ONLN)
PYTEST  := $(BIN)/python -m pytest --numprocesses $(JOBS) --dist loadgroup --durations 0 --durations-min 3
PYRIGHT := PATH="$(CURDIR)/$(BIN):$$PATH" $(BIN)/pyright --warnings
COMPILE := $(BIN)/python -m compileall -q -x /templates/ capsize checker cluster nemesis raft workloads
PROMISES := $(or $(CAPSIZE_SHARED),../shared)/promises/check
REAL    := realtime or docker
# The seconds after which a slow test counts as hung.
LIMIT_S := 300
REAL_JOBS := $(JOBS)
BOTH_ROUNDS := --no-print-directory --keep-going -j 2 real-round computing-round
# The slowest first.
LINTS   := lint-pyright lint-mypy lint-mypy-macos lint-pyright-macos lint-imports lint-ruff

# Without stored bytecode, each start of capsize compiles it again, and so does each of pytest's workers with all tests.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: help install campaign test test-slow test-long test-share constraints real-round computing-round alone-round promises docs pages lint $(LINTS) measure mutation siege image-base clean

help:            ## show this list
	@grep -hE '^[a-z-]+: .*##' $(MAKEFILE_LIST) | sed 's/:.*##/\t/' | expand -t 20

install: $(VENV)/.runtime    ## capsize alone, into .venv

campaign: $(VENV)/.runtime   ## every test of a default run, on real nodes of capsize's own Raft
	$(BIN)/capsize campaign --runs 1 $(ARGS)

test: $(VENV)/.dev           ## the tests before each commit; ARGS=tests/checker runs a part
	$(PYTEST) -m "not slow and not long" $(ARGS)

test-slow: $(VENV)/.dev      ## the other tests of .ci/run: golden files, oracles, real clusters
	@$(MAKE) $(BOTH_ROUNDS) MARKS="slow and not long"; both=$$?; \
	$(MAKE) --no-print-directory alone-round MARKS="slow and not long" && [ $$both = 0 ]

test-long: $(VENV)/.dev      ## what does not fit into .ci/run: compilers, known bugs, further variants, the siege
	@# The variants keep all cores busy, and would starve the other tests. A known bug mostly waits, but runs alone
	@# among the real tests: it has two clusters, and its schedule needs their usual timing.
	@$(MAKE) --no-print-directory real-round MARKS="long and not known_bug" LIMIT_S=3600; variants=$$?; \
	$(MAKE) $(BOTH_ROUNDS) MARKS="long and (known_bug or not ($(REAL)))" LIMIT_S=3600 REAL_JOBS=1; both=$$?; \
	$(MAKE) --no-print-directory alone-round MARKS=long && [ $$variants$$both = 00 ]

# A known bug, a test marked `alone`, or one of these tests can take ten minutes.
LONGEST := tests/soak tests/examples/test_jobs.py tests/examples/test_checkpoint.py tests/examples/test_many_groups.py \
           tests/cluster/containers/test_real_systems.py tests/cli/commands/test_shrink_and_replay.py
# Some of their long rows depend on races that a busy machine loses.
RACES := tests/selftest/test_rule_tests.py::test_a_test_fails_on_its_mutant
test-share: $(VENV)/.dev     ## one minute of the long tests, chosen by the commit; COMMIT=… repeats those of a CI run
	$(BIN)/python -m pytest --verbose --timeout 1200 -m "long and not known_bug and not alone" $(LONGEST:%=--ignore=%) \
	  --deselect=$(RACES) --share=$(COMMIT) $(ARGS)

# Exit code 5: ARGS left a round without tests.
real-round:
	$(PYTEST) --numprocesses $(REAL_JOBS) --timeout $(LIMIT_S) -m "$(MARKS) and ($(REAL)) and not alone" $(ARGS) || [ $$? = 5 ]

# A default run fills all cores with clusters. Beside other tests they starve, and each stall is waited out and tried again.
alone-round:
	$(PYTEST) --numprocesses 0 -m "$(MARKS) and alone" $(ARGS) || [ $$? = 5 ]

# At a low priority, these tests use the time in which real clusters wait. They print when they end.
# At the lowest one, their drivers would starve and miss their timeouts. Even so, a test may take several times as long.
computing-round:
	@output=$$(nice -n 10 $(PYTEST) --timeout $$((3 * $(LIMIT_S))) -m "$(MARKS) and not ($(REAL))" $(ARGS) 2>&1); code=$$?; \
	printf '\n== the tests without real nodes\n%s\n' "$$output"; [ $$code = 0 ] || [ $$code = 5 ]

promises: $(VENV)/.dev       ## the maintainers' checks of the two promises; ARGS=stored runs a part
	@# They start capsize hundreds of times, and let it store no bytecode, not even that of libraries.
	@$(COMPILE)
	@$(BIN)/python -c 'import grpc, numba, uvicorn, starlette.applications, capsize.report.html.page'
	@if [ -x $(PROMISES) ]; then $(PROMISES) $(BIN)/capsize $(BIN)/python $(ARGS); \
	else echo "$(PROMISES) is missing, so the promises were not checked"; fi

lint: $(VENV)/.dev           ## ruff and its format, import contracts, strict mypy and pyright for Linux and macOS
	@$(MAKE) --no-print-directory --keep-going -j $(CORES) $(LINTS)

lint-ruff:
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .

lint-imports:
	$(BIN)/lint-imports --no-cache

lint-mypy:
	$(BIN)/mypy --platform linux
	$(BIN)/mypy findings/*/*.py examples/cores/student/*.py examples/servers/*/*.py

lint-mypy-macos:
	$(BIN)/mypy --platform darwin --cache-dir .mypy_cache/darwin

lint-pyright:
	$(PYRIGHT) --pythonplatform Linux

# For macOS, pyright reads only the files that ask for the platform; mypy finds calls that only Linux has in all others.
lint-pyright-macos:
	$(PYRIGHT) --pythonplatform Darwin $$(find -L capsize -name templates -prune -o -name '*.py' -exec grep -l 'sys\.platform' {} +)

docs: $(VENV)/.docs          ## the pages as a site, searchable, in build/docs; a link that leads nowhere is an error
	$(BIN)/sphinx-build -q -W --keep-going -c docs . build/docs
	cp build/docs/README.html build/docs/index.html

pages: $(VENV)/.runtime      ## write the pages that come from the code or from recorded figures
	for tool in api_page findings_pages invariants_page operations_page planted_page rules_page; do $(BIN)/python tools/$$tool.py || exit; done

measure: $(VENV)/.dev        ## measure what the docs quote (ARGS=check, transactions, simulator, runs, relay or report)
	$(BIN)/python bench/measure.py $(ARGS)

mutation: $(VENV)/.mutation  ## mutate the rules of a run's verdict, and list what the tests miss; ARGS=FILE runs a part
	$(BIN)/python tools/mutation.py $(ARGS)

siege: $(VENV)/.dev          ## disturb capsize itself for five minutes (ARGS='--minutes 60'), and list what went wrong
	$(BIN)/python tests/soak/siege.py $(ARGS)

constraints: $(VENV)/.made   ## renew constraints.txt: the newest dependencies, for every supported platform
	@$(PIP) install uv
	$(BIN)/uv pip compile pyproject.toml --quiet --upgrade --universal --python-version $(RELEASE) --all-extras --no-annotate \
	  --no-emit-package pip --custom-compile-command 'make constraints' --output-file constraints.txt
	@for platform in $(PLATFORMS); do \
	  $(BIN)/uv pip compile pyproject.toml --quiet --extra dev --constraints constraints.txt --only-binary :all: \
	    --python-version $(RELEASE) --python-platform $$platform >/dev/null || \
	  { echo "a wheel is missing for $$platform; limit that package in pyproject.toml" >&2; exit 1; }; \
	done

image-base:                  ## build the nodes' base images from Debian packages, where no image registry can be reached
	sh cluster/backends/image/base.sh

clean:                       ## remove what was built, not the store of runs
	rm -rf $(VENV) build dist .mypy_cache .ruff_cache .pytest_cache .hypothesis

$(VENV)/.made:
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 14))' || \
	  { echo "capsize: $(PYTHON) is older than Python 3.14; name a newer one: make PYTHON=/path/to/python3.14 …" >&2; exit 1; }
	@$(PYTHON) -m venv $(VENV) || \
	  { echo "capsize: $(PYTHON) cannot make a virtual environment; on Debian or Ubuntu: apt-get install python3-venv" >&2; exit 1; }
	@touch $@

$(VENV)/.runtime: $(VENV)/.made pyproject.toml constraints.txt
	@echo "installing capsize and what it needs into $(VENV); once, about a minute"
	@$(PIP) install --no-compile --editable .
	@# Python keeps the bytecode of what it imports, so the first check and the first run start as fast as all others.
	@$(BIN)/python -c 'import capsize.cli.commands.check, capsize.test.runner, capsize.report.html.page, docker'
	@echo 'installed: $(BIN)/capsize; to type only capsize: export PATH="$(CURDIR)/$(BIN):$$PATH"'
	@touch $@

$(VENV)/.dev: $(VENV)/.made pyproject.toml constraints.txt
	@echo "installing capsize and its tests' tools into $(VENV); once, about a minute"
	@$(PIP) install --no-compile --editable '.[dev]'
	@# Compile once, and not in each of pytest's workers. pytest keeps bytecode of its own, which the command cannot use.
	@$(BIN)/python -m pytest --collect-only -q -p no:cacheprovider >/dev/null & $(COMPILE); wait
	@touch $@ $(VENV)/.runtime

$(VENV)/.mutation: $(VENV)/.dev
	@$(PIP) install --no-compile --editable '.[mutation]'
	@touch $@

$(VENV)/.docs: $(VENV)/.made pyproject.toml constraints.txt
	@echo "installing what builds the pages into $(VENV); once"
	@$(PIP) install --no-compile --editable '.[docs]'
	@touch $@ $(VENV)/.runtime
