# A connection to one Kafka broker.
ox_module(NAME client/kafka LEVEL 2 USES base io wire wire/kafka FOLDERS .)
