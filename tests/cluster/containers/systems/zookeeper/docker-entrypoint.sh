#!/bin/sh
set -e
if [ "$(id -u)" = 0 ]; then
    chown -R zookeeper /data /datalog
    exec setpriv --reuid zookeeper --regid zookeeper --clear-groups "$0" "$@"
fi
printf '%s\n' dataDir=/data dataLogDir=/datalog "tickTime=$ZOO_TICK_TIME" initLimit=20 syncLimit=4 \
    admin.enableServer=false $ZOO_CFG_EXTRA $ZOO_SERVERS >/conf/zoo.cfg
[ -s /data/myid ] || echo "$ZOO_MY_ID" >/data/myid
exec "$@"
