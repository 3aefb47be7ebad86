x-settings: &settings
  ZOO_SERVERS: server.1=zoo1:2888:3888;2181 server.2=zoo2:2888:3888;2181 server.3=zoo3:2888:3888;2181
  ZOO_TICK_TIME: 500
  ZOO_CFG_EXTRA: maxClientCnxns=0 preAllocSize=1024 fastleader.maxNotificationInterval=1000
  JDK_JAVA_OPTIONS: -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1

services:
  zoo1:
    image: capsize-test/zookeeper
    restart: always
    hostname: zoo1
    ports: ["127.0.0.1:2181:2181"]
    environment: {<<: *settings, ZOO_MY_ID: 1}
  zoo2:
    image: capsize-test/zookeeper
    restart: always
    hostname: zoo2
    ports: ["127.0.0.1:2182:2181"]
    environment: {<<: *settings, ZOO_MY_ID: 2}
  zoo3:
    image: capsize-test/zookeeper
    restart: always
    hostname: zoo3
    ports: ["127.0.0.1:2183:2181"]
    environment: {<<: *settings, ZOO_MY_ID: 3}
