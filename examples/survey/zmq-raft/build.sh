#!/bin/sh
# Installs zmq-raft from npm into bin/. Needs a C++ compiler, Node's headers and libzmq (Debian: libzmq3-dev).
set -eu
cd "$(dirname "$0")"
export npm_config_zmq_external=true
export npm_config_nodedir="$(node -p 'path.resolve(process.execPath, "../..")')"
# zmq-raft needs debug without declaring it. The nan that zeromq pins is too old for Node 26.
mkdir -p bin
echo '{"dependencies": {"zmq-raft": "0.5.0", "debug": "4.3.4"}, "overrides": {"nan": "2.31.0"}}' > bin/package.json
npm install --prefix bin --ignore-scripts --no-audit --no-fund --no-update-notifier
cd bin/node_modules/zeromq
npm run --no-update-notifier build:libzmq
