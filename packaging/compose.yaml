# One broker for a local trial, without authentication. From the project's top folder:
#   docker compose -f packaging/compose.yaml up --build
# Clients on this machine use pulsar://localhost:6650 and localhost:9092. Other services of this file use
# pulsar://oxbow:6650 and oxbow:19092. The console is at http://localhost:8080, and the schema registry on port 8081.
name: oxbow
services:
  oxbow:
    image: localhost/oxbow
    build:
      context: ..
      dockerfile: packaging/Containerfile
    environment:
      OXBOW_kafkaListeners: INSIDE://:19092,OUTSIDE://:9092
      OXBOW_kafkaAdvertisedListeners: INSIDE://oxbow:19092,OUTSIDE://localhost:9092
      OXBOW_kafkaListenerSecurityProtocolMap: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT
      OXBOW_kafkaInterBrokerListenerName: INSIDE
      OXBOW_schemaRegistryPort: 8081
    ports:
      - 127.0.0.1:6650:6650
      - 127.0.0.1:8080:8080
      - 127.0.0.1:8081:8081
      - 127.0.0.1:9092:9092
    volumes:
      - data:/var/lib/oxbow
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    stop_grace_period: 65s # longer than brokerShutdownTimeoutMs
volumes:
  data:
