"""Checks Kafka message schemas and turns them into C. spec/kafka/README.md describes the format."""
