x-mongo: &mongo
  image: capsize-test/mongodb
  command: >
    mongod --replSet rs0 --bind_ip_all --quiet --oplogSize 50 --wiredTigerCacheSizeGB 0.25
    "--wiredTigerEngineConfigString=log=(file_max=5MB,prealloc=false)"
  restart: unless-stopped
  healthcheck:
    test: ["CMD", "bash", "-c", "</dev/tcp/127.0.0.1/27017"]
    interval: 5s
    retries: 30

services:
  mongo1: {<<: *mongo, volumes: ["mongo1:/data/db"], ports: ["127.0.0.1:27017:27017"]}
  mongo2: {<<: *mongo, volumes: ["mongo2:/data/db"]}
  mongo3: {<<: *mongo, volumes: ["mongo3:/data/db"]}
  mongo-setup:
    image: capsize-test/mongodb
    command: python3 /scripts/initiate.py mongo1 mongo2 mongo3
    volumes: ["./initiate.py:/scripts/initiate.py"]
    depends_on:
      mongo1: {condition: service_healthy}
      mongo2: {condition: service_healthy}
      mongo3: {condition: service_healthy}

volumes:
  mongo1:
  mongo2:
  mongo3:
