# `.ci/run`, and the main job with the tests of what differs between Linux and macOS, and between processors.
name: test
on:
  push: {branches: [main]}
  pull_request:
permissions: {contents: read}
env: {CAPSIZE_MIRROR: "off"}
jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
      - run: .ci/in-debian
  # .python-version says 3.14 because of Debian 12. This runner's glibc is new enough for the wheels of 3.15.
  newest-python:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - run: make PYTHON=python3.15 campaign
      - run: make PYTHON=python3.15 test
  test:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {os: ubuntu-latest, backend: docker, relay: auto}
          - {os: ubuntu-latest, backend: docker, relay: always}
          - {os: ubuntu-24.04-arm, backend: docker, relay: auto}
          - {os: macos-latest, backend: local, relay: auto}  # these runners have no container engine
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
      - run: make campaign ARGS='--backend ${{ matrix.backend }}'
        env: {CAPSIZE_RELAY: "${{ matrix.relay }}"}
      - run: >-
          make test ARGS='tests/checker tests/history tests/raft tests/cluster/protocols
          tests/cluster/network/test_callers.py tests/cluster/backends/test_docker_relay.py'
      - name: Power losses and crash points on capsize's own disk, whose system calls depend on the processor
        if: runner.os == 'Linux' && runner.arch == 'ARM64'
        run: .venv/bin/capsize run --backend local --disk fuse --nodes 3 --faults power-loss,crash-point
      - if: failure()
        uses: actions/upload-artifact@v7
        with: {name: "store-${{ matrix.os }}-${{ matrix.relay }}", path: "store\n!store/**/latest"}
