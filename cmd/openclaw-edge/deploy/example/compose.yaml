# An Express application and a node. Run `docker compose up` here, and request http://127.0.0.1:3000 four times.
#
# The containers share one loopback interface, so only the application reaches the node, and needs no
# token. To serve other containers, see "Run with Compose" in ../../docs/install.md.
#
# Refunds, resets and reservations need an API token: export OPENCLAW_API_TOKEN, and add
# `api: {token_env: OPENCLAW_API_TOKEN}` to edge.yaml.
name: openclaw-example

services:
  app:
    build:
      context: ../../../..
      dockerfile: cmd/openclaw-edge/deploy/example/Containerfile
    init: true # as process 1, Node.js would ignore SIGTERM
    environment:
      - OPENCLAW_API_TOKEN
    network_mode: service:edge
    depends_on:
      edge: {condition: service_healthy, restart: true}

  edge:
    build:
      context: ../../../..
      dockerfile: cmd/openclaw-edge/deploy/Containerfile
    hostname: edge
    command: ["--config=/etc/openclaw-edge/edge.yaml"]
    environment:
      - OPENCLAW_HTTP=127.0.0.1:8080
      - OPENCLAW_GRPC=127.0.0.1:8081
      - OPENCLAW_API_TOKEN
    ports: ["127.0.0.1:3000:3000"] # the application's
    volumes:
      - .:/etc/openclaw-edge:ro # the directory, so that the node sees a file that an editor has replaced
      - edge-data:/var/lib/openclaw-edge
    healthcheck:
      test: [CMD, openclaw-edge, health, --ready]
      interval: 2s
      start_period: 1h # a large node loads for minutes; the first success ends this period

volumes:
  edge-data:
