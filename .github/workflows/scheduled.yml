# What takes too long for each commit: the long tests, the mutations, and a hunt for false alarms.
name: scheduled
on:
  schedule: [{cron: "17 1 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
env: {CAPSIZE_MIRROR: "off"}
jobs:
  long-tests:
    runs-on: ubuntu-latest
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
      - run: .ci/in-debian make test-long
        env: {PACKAGES: clang g++ libclang-rt-dev libzmq3-dev llvm}
  mutations:
    runs-on: ubuntu-latest
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
      - run: make mutation
  # The reference Raft has no known bug. So a finding is a new one, or a false alarm of capsize.
  hunt:
    strategy:
      fail-fast: false
      matrix: {backend: [docker, simulator]}
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
      - run: make install
      - run: .venv/bin/capsize hunt --backend ${{ matrix.backend }} --for 1h
      - if: failure()
        uses: actions/upload-artifact@v7
        with: {name: "hunt-${{ matrix.backend }}", path: "store\n!store/**/latest"}
