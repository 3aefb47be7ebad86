x-node: &node
  image: debian:bookworm-slim
  entrypoint: [python3, /look.py]
  environment: {PRICE: "$$5 = ${UNSET:-five}"}
  extra_hosts: ["db.lab:198.51.100.99"]
  ulimits: {nofile: {soft: 300, hard: 400}}
  sysctls: {net.core.somaxconn: 77}
  shm_size: 20m
  tmpfs: /scratch

services:
  keys:
    image: debian:bookworm-slim
    command: sh -c 'echo secret >/out/key && chmod 400 /out/key && chown -R backup /out'
    volumes: ["keys:/out"]
  first:
    <<: *node
    command: first "two words"
    hostname: one
    domainname: shop.test
    configs: [{source: inline, target: /etc/inline.conf}]
    volumes: ["./look.py:/look.py:ro", "keys:/keys:ro", "token:/token", /var/log]
    networks: {default: {ipv4_address: 198.51.100.11, aliases: [seed]}}
    healthcheck: {test: 'bash -c "</dev/tcp/one/7000"', interval: 1s, retries: 90}
    depends_on: {keys: {condition: service_completed_successfully}}
  second:
    <<: *node
    command: second
    hostname: two
    user: backup
    group_add: [adm]
    working_dir: /srv
    init: true
    read_only: true
    secrets: [word]
    volumes: ["./look.py:/look.py:ro", "keys:/keys:ro", "token:/token:ro"]
    networks: {default: {ipv4_address: 198.51.100.12}}
    depends_on: {first: {condition: service_healthy}}

configs: {inline: {content: "port = 7000"}}
secrets: {word: {file: ./word.txt}}
volumes: {keys: {}, token: {}}
networks: {default: {internal: true, ipam: {config: [{subnet: 198.51.100.0/24}]}}}
