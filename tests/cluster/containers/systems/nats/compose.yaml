services:
  nats-1:
    build: .
    command: --name nats-1 --config /etc/nats/nats.conf
    volumes: ["./nats.conf:/etc/nats/nats.conf", "nats-1:/data"]
  nats-2:
    build: .
    command: --name nats-2 --config /etc/nats/nats.conf
    volumes: ["./nats.conf:/etc/nats/nats.conf", "nats-2:/data"]
  nats-3:
    build: .
    command: --name nats-3 --config /etc/nats/nats.conf
    volumes: ["./nats.conf:/etc/nats/nats.conf", "nats-3:/data"]

volumes:
  nats-1:
  nats-2:
  nats-3:
