# `.ci/run`, and the main job with the tests of what differs between Linux and macOS.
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
      # .ci/run needs Debian, and root for mounts, loop devices and its own Docker engine.
      # The checkout is the runner's: without safe.directory, git refuses it for root, and so `go build` fails in it.
      - run: >-
          docker run --rm --init --privileged -v /dev:/dev -v /var/lib/docker -v "$PWD:/capsize" -w /capsize
          -v /usr/libexec/docker/cli-plugins/docker-compose:/usr/local/bin/docker-compose:ro debian:bookworm
          sh -c 'apt-get update -qq && apt-get install -y -qq python3-venv gcc git procps >/dev/null &&
          git config --system safe.directory /capsize && .ci/run'
  test:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {os: ubuntu-latest, python: "3.11", backend: docker, relay: auto}
          - {os: ubuntu-latest, python: "3.14", backend: docker, relay: always}
          - {os: macos-latest, python: "3.13", backend: local, relay: auto}  # these runners have no container engine
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: {python-version: "${{ matrix.python }}"}
      - run: make campaign ARGS='--backend ${{ matrix.backend }}'
        env: {CAPSIZE_RELAY: "${{ matrix.relay }}"}
      - run: >-
          make test ARGS='tests/checker tests/history tests/raft tests/cluster/protocols
          tests/cluster/network/test_callers.py tests/cluster/backends/test_docker_relay.py'
      - if: failure()
        uses: actions/upload-artifact@v7
        with: {name: "store-${{ matrix.os }}-${{ matrix.python }}", path: store}
