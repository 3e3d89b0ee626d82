# Three brokers, PostgreSQL and an S3 server for a local trial, without authentication of clients. From the project's
# top folder, write the stores' secrets and PostgreSQL's version into a file once, and then start:
#   (umask 077; for name in DB_PASSWORD S3_SECRET RPC_SECRET; do echo $name=$(openssl rand -hex 32); done >packaging/.env)
#   echo POSTGRES_VERSION=18 >>packaging/.env
#   docker compose -f packaging/compose-cluster.yaml up --build
# Clients use pulsar://localhost:6650,localhost:6651,localhost:6652 and localhost:9092,localhost:9093,localhost:9094.
# The schema registry is at http://localhost:18081,http://localhost:18082,http://localhost:18083.
# The console is at http://localhost:8080. Give further services of this file `network_mode: service:network`.
name: oxbow-cluster

x-oxbow: &oxbow
  image: localhost/oxbow
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-broker: &broker
  <<: *oxbow
  pull_policy: never
  network_mode: service:network
  depends_on:
    postgres: {condition: service_healthy}
    s3: {condition: service_healthy}
  restart: on-failure # a broker exits if a store answers too slowly during its start
  stop_grace_period: 65s # longer than brokerShutdownTimeoutMs

x-settings: &settings
  OXBOW_metadataStoreUrl: postgresql://oxbow@postgres:5432/oxbow
  OXBOW_storageUrl: s3://streams/oxbow?endpoint=http://s3:3900&region=local
  OXBOW_advertisedAddress: localhost
  # libpq would ignore a mounted password file, because Compose cannot give it to the broker's user alone.
  PGPASSWORD: &password ${DB_PASSWORD:?see the first lines of compose-cluster.yaml}
  AWS_ACCESS_KEY_ID: &key GK000000000000000000000001
  AWS_SECRET_ACCESS_KEY: &secret ${S3_SECRET:?see the first lines of compose-cluster.yaml}

services:
  # The brokers share this container's network, so each has the same address for its peers and for this machine.
  network:
    <<: *oxbow
    build:
      context: ..
      dockerfile: packaging/Containerfile
    entrypoint: [sleep, infinity]
    init: true
    healthcheck: {disable: true}
    ports:
      - 127.0.0.1:6650-6652:6650-6652
      - 127.0.0.1:8080-8082:8080-8082
      - 127.0.0.1:9092-9094:9092-9094
      - 127.0.0.1:18081-18083:18081-18083
  broker-1:
    <<: *broker
    environment:
      <<: *settings
      OXBOW_brokerServicePort: 6650
      OXBOW_advertisedListeners: local:pulsar://localhost:6650
      OXBOW_kafkaServicePort: 9092
      OXBOW_kafkaAdvertisedAddress: localhost:9092
      OXBOW_webServicePort: 8080
      OXBOW_schemaRegistryPort: 18081
      OXBOWCTL_URL: http://localhost:8080
    volumes: ["broker-1:/var/lib/oxbow"]
  broker-2:
    <<: *broker
    environment:
      <<: *settings
      OXBOW_brokerServicePort: 6651
      OXBOW_advertisedListeners: local:pulsar://localhost:6651
      OXBOW_kafkaServicePort: 9093
      OXBOW_kafkaAdvertisedAddress: localhost:9093
      OXBOW_webServicePort: 8081
      OXBOW_schemaRegistryPort: 18082
      OXBOWCTL_URL: http://localhost:8081
    volumes: ["broker-2:/var/lib/oxbow"]
  broker-3:
    <<: *broker
    environment:
      <<: *settings
      OXBOW_brokerServicePort: 6652
      OXBOW_advertisedListeners: local:pulsar://localhost:6652
      OXBOW_kafkaServicePort: 9094
      OXBOW_kafkaAdvertisedAddress: localhost:9094
      OXBOW_webServicePort: 8082
      OXBOW_schemaRegistryPort: 18083
      OXBOWCTL_URL: http://localhost:8082
    volumes: ["broker-3:/var/lib/oxbow"]
  postgres:
    # Only the major version that has created the volume can open it. If .env names none, that was 15.
    image: docker.io/library/postgres:${POSTGRES_VERSION:-15}
    environment:
      PGDATA: /var/lib/postgresql/data # from 18 on, the image's default is outside this volume
      POSTGRES_USER: oxbow
      POSTGRES_PASSWORD: *password
    healthcheck:
      test: [CMD, pg_isready, --host=127.0.0.1, --username=oxbow]
      interval: 2s
      retries: 60
    volumes: ["postgres:/var/lib/postgresql/data"]
  s3:
    image: docker.io/dxflrs/garage:v2.3.0
    command: [/garage, server, --single-node, --default-bucket]
    environment:
      GARAGE_DEFAULT_BUCKET: streams
      GARAGE_DEFAULT_ACCESS_KEY: *key
      GARAGE_DEFAULT_SECRET_KEY: *secret
      GARAGE_RPC_SECRET: ${RPC_SECRET:?see the first lines of compose-cluster.yaml}
      RUST_LOG: warn
    configs: [{source: garage, target: /etc/garage.toml}]
    healthcheck:
      test: [CMD, /garage, bucket, info, streams]
      interval: 2s
      retries: 60
    volumes: ["s3:/var/lib/garage"]

configs:
  garage:
    content: |
      metadata_dir = "/var/lib/garage/metadata"
      data_dir = "/var/lib/garage/data"
      metadata_fsync = true
      data_fsync = true
      replication_factor = 1
      rpc_bind_addr = "127.0.0.1:3901"
      rpc_public_addr = "127.0.0.1:3901"
      s3_api.api_bind_addr = "0.0.0.0:3900"
      s3_api.s3_region = "local"

volumes:
  broker-1:
  broker-2:
  broker-3:
  postgres:
  s3:
